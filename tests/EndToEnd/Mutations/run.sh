#!/usr/bin/env bash
# Shows that the tests with real processes, sockets and files find faults. Each patch here plants one in the node, behind the
# variable DISTSTORE_FAULT. Its line "Found by" names a test project, and the test that must then fail.
#
#   tests/EndToEnd/Mutations/run.sh [NAME...]        default: all
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
root=$(cd "$here/../../.." && pwd)
copy=$(mktemp -d "${TMPDIR:-/tmp}/diststore-faults.XXXXXX")
trap 'rm -rf "$copy"' EXIT
chmod o+x "$copy" # some tests run the node as another user
names=("$@")
if ((${#names[@]} == 0)); then mapfile -t names < <(basename -s .patch "$here"/*.patch); fi

tar -C "$root" --exclude=bin --exclude=obj --exclude=./data --exclude=.git -cf - . | tar -C "$copy" -xf -
cd "$copy"
git apply "$here"/*.patch
unset DISTSTORE_PROGRAMS # it names programs without the faults

# run_test FAULT PROJECT TEST [OPTION...]
run_test() { DISTSTORE_FAULT=$1 dotnet test "$2" -c Release --nologo --filter "FullyQualifiedName~$3" "${@:4}" >test.log 2>&1; }

missed=0
for name in "${names[@]}"; do
  read -r project test < <(sed -n 's/^Found by: //p' "$here/$name.patch")

  # This builds the project. A test that fails without the fault would prove nothing.
  run_test none "$project" "$test" || { tail -n 30 test.log; exit 1; }
  run_test "$name" "$project" "$test" --no-build || true
  # The exit code alone would also count a test run that did not start.
  if message=$(grep -m1 -A2 "^ *Failed .*$test" test.log); then
    echo "found $name: $(tail -n 1 <<<"$message" | cut -c1-140)"
  else
    echo "MISSED $name:"
    tail -n 5 test.log
    missed=$((missed + 1))
  fi
done
((missed == 0))
