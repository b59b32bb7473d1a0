# Completion of corosync-cmapctl for fish
complete -c corosync-cmapctl -s g -d 'Take each KEY as a full name'
complete -c corosync-cmapctl -s m -r -d 'Look among the settings (icmap, the default) or the states of the links (stats)'
complete -c corosync-cmapctl -s q -d 'Make -g print bare values, for scripts'
complete -c corosync-cmapctl -s b -d 'Accepted and ignored'
complete -c corosync-cmapctl -s h -l help -d 'Print all options, with examples'
