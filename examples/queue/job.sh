#!/bin/sh
# One job for `klamm queue work`. Jobs that end in 000 fail until the file `fixed` exists in the given directory.
job=$(cat)
case $job in
*000) [ -e "$1/fixed" ] || exit 1 ;;
esac
echo "$job"
