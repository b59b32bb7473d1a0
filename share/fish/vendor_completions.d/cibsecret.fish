# Completion of cibsecret for fish
complete -c cibsecret -s C -d 'Touch only the nodes files, for example before the resource exists'
complete -c cibsecret -s V -l verbose -d 'Accepted and ignored'
complete -c cibsecret -l version -d 'Print which Pacemaker release this command stands in for'
complete -c cibsecret -l help -d 'Print all options, with examples'
