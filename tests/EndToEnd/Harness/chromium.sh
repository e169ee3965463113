#!/bin/sh
# Starts Chromium for the class Browser. As root, Chromium would raise its own priority. On a small machine, the nodes
# of a test would then miss their probes while it starts.
[ "$(id -u)" != 0 ] || exec setpriv --bounding-set -sys_nice --inh-caps -sys_nice /usr/bin/chromium "$@"
exec /usr/bin/chromium "$@"
