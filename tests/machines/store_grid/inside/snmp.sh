#!/bin/sh
# snmpget and snmpset for a storage switch at the address of the third machine. A closed port is a file beside this one.
ping -c 1 -W 1 third >/dev/null || { echo "Timeout: No Response"; exit 1; }
for word; do
    case $word in .*) oid=$word ;; esac
    type=$value value=$word
done
file=${0%/*}/closed-n${oid##*.}
if [ "$type" = i ]; then
    if [ "$value" = 2 ]; then touch "$file"; else rm -f "$file"; fi
fi
if [ -e "$file" ]; then echo "$oid 2"; else echo "$oid 1"; fi
