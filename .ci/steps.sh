# shellcheck shell=bash
# Sourced by run and nightly: installs what the tests need, runs steps with time limits, and reports.
cd "$(dirname "${BASH_SOURCE[0]}")/.." || exit
export DOTNET_CLI_TELEMETRY_OPTOUT=1 DOTNET_NOLOGO=1
results=$(mktemp -d "${TMPDIR:-/tmp}/diststore-ci.XXXXXX")
small=$results/small
medium=$results/medium
here=$results/here
cleanup() {
  cd /
  for mounted in "$small" "$medium" "$here"; do ! mountpoint -q "$mounted" || umount "$mounted"; done
  rm -rf --one-file-system "$results"
}
trap cleanup EXIT
failures=()
may_skip=false
times=()

fail() { failures+=("$1"); echo "FAILED: $1"; }

# Runs a command with a time limit, so that a hang is reported and the other steps still run.
step() { # MINUTES NAME COMMAND...
  local minutes=$1 name=$2 code=0 began=$SECONDS
  shift 2
  echo
  echo "== $name (after $SECONDS s)"
  timeout --kill-after=30s "${minutes}m" "$@" || code=$?
  times+=("$(printf '%5d s  %s' $((SECONDS - began)) "$name")")
  case $code in
    0) ;;
    124 | 137) fail "$name: ended after $minutes minutes" ;;
    *) fail "$name" ;;
  esac
}

# Runs tests, and keeps their results for the report. A step without a test fails, because its filter must be wrong.
tests() { # MINUTES NAME ARGUMENT...
  local folder=$results/tests/${#times[@]}
  step "$1" "$2" dotnet test -c Release --no-build --nologo --results-directory "$folder" --logger trx "${@:3}"
  grep -rqs '<UnitTestResult ' "$folder" || fail "$2: no test ran"
}

# Installs missing programs. Each pair is program:package.
install() {
  local pair missing=()
  for pair in "$@"; do
    PATH=$PATH:/usr/sbin:/sbin command -v "${pair%%:*}" >/dev/null || [[ -f ${pair%%:*} ]] || missing+=("${pair##*:}")
  done
  if ((${#missing[@]} == 0)); then return; fi
  echo "installing ${missing[*]}"
  timeout 1m apt-get update -qq
  # RUNLEVEL=1 keeps the packages from starting servers. The tests start their own.
  RUNLEVEL=1 DEBIAN_FRONTEND=noninteractive timeout 5m apt-get install -y -qq --no-install-recommends "${missing[@]}" >"$results/apt.log" 2>&1 ||
    { tail -20 "$results/apt.log"; exit 1; }
}

# Builds everything with all analyzers, and installs what the tests need meanwhile. The tests with real processes then start
# the published node, which has machine code, as a release does.
build() {
  install_for_tests >"$results/install.log" 2>&1 &
  local installing=$!
  # A compiler server of its own. If a server that an earlier build left does not answer, each project waits for it
  # and then starts a new compiler, so the build takes several times as long.
  export SharedCompilationId=${results##*/}.compiler
  step 3 "restore" dotnet restore Diststore.Orleans.sln -v quiet --force -p:Platform=All -p:CheckAll=true
  # On two cores, the compiler needs a third less time without profiling and with rare, simple garbage collections.
  local compiler=(DOTNET_TieredPGO=0 DOTNET_gcServer=0 DOTNET_gcConcurrent=0 DOTNET_GCgen0size=0x10000000)
  ((${#failures[@]})) ||
    step 14 "build" env "${compiler[@]}" dotnet build Diststore.Orleans.sln -c Release --no-restore --nologo -v minimal -p:Platform=All -p:CheckAll=true
  export DISTSTORE_PROGRAMS=$results/published
  # Without its commit, this node has the version of the built gateway. Otherwise `diststore check` would warn.
  ((${#failures[@]})) ||
    step 4 "publish" dotnet publish src/Silo -c Release -o "$DISTSTORE_PROGRAMS/src/Silo" --nologo -v quiet -p:BuildProjectReferences=false \
      -p:IncludeSourceRevisionInInformationalVersion=false -warnaserror
  chmod o+x "$results"
  wait $installing || fail "installing"
  cat "$results/install.log"
  ((${#failures[@]} == 0)) || report
}

# Prints the failed tests and their messages again, at the end of a long log.
failed_tests() {
  awk '/<UnitTestResult .*outcome="Failed"/ { match($0, /testName="[^"]*"/); print substr($0, RSTART, RLENGTH); lines = 12 }
       /<Message>/ && lines { message = 1 }
       message && lines { print "    " substr($0, 1, 300); lines-- }
       /<\/Message>/ { message = 0; lines = 0 }' "$1"
}

slowest_tests() {
  sed -nE 's/.*<UnitTestResult .*testName="(Diststore\.)?([^"]*)".* duration="([0-9]+):([0-9]+):([0-9.]+)".*/\3 \4 \5 \2/p' "$1" |
    awk '{ seconds = $1 * 3600 + $2 * 60 + $3; $1 = $2 = $3 = ""; printf "%7.1f s %s\n", seconds, substr($0, 3, 150) }' | sort -gr | sed -n 1,40p
}

# Prints the times and the failures, and ends the script. The last line has the number of tests.
report() {
  local all=$results/all.trx passed failed skipped
  find "$results" -path "$results/tests/*.trx" -exec cat {} + -o -path "$here" -prune >"$all"
  count() { grep -c "<UnitTestResult .*outcome=\"$1\"" "$all" || true; }
  passed=$(count Passed) skipped=$(count NotExecuted)
  failed=$(($(count '[A-Za-z]*') - passed - skipped))
  printf '\n== the slowest tests\n%s\n\n== the steps, %d s in all\n' "$(slowest_tests "$all")" $SECONDS
  printf '%s\n' "${times[@]}"
  if [[ ${CI:-} == true && $may_skip == false ]] && ((skipped)); then fail "$skipped tests were skipped, and here everything they need is installed"; fi
  if ((${#failures[@]})); then
    failed_tests "$all"
    printf 'failed: %s\n' "${failures[@]}"
    ((failed)) || failed=${#failures[@]}
  fi
  echo "$passed passed, $failed failed$( ((skipped == 0)) || echo ", $skipped skipped")"
  exit $((failed > 0))
}

# Debian's redis-py has no near cache, and its Redis lacks two types that the import must report. Only those tests use these.
export DISTSTORE_REDIS_PY=$results/redis-py
if command -v micromamba >/dev/null; then export REDIS_8_SERVER=$results/redis-8/bin/redis-server; fi

install_for_tests() {
  install ip:iproute2 iptables:iptables curl:curl strace:strace tcpdump:tcpdump faketime:faketime chromium:chromium npm:npm redis-server:redis-server \
    redis-cli:redis-tools php:php-cli /usr/share/doc/php-redis/copyright:php-redis ruby:ruby /usr/share/doc/ruby-redis/copyright:ruby-redis \
    /usr/lib/python3/dist-packages/redis/__init__.py:python3-redis /usr/lib/python3/dist-packages/flask_caching/__init__.py:python3-flask-caching \
    /usr/share/php/Illuminate/Cache/autoload.php:php-illuminate-cache /usr/share/php/Illuminate/Redis/autoload.php:php-illuminate-redis \
    /usr/share/php/Illuminate/Queue/autoload.php:php-illuminate-queue /usr/share/php/Illuminate/Broadcasting/autoload.php:php-illuminate-broadcasting \
    /usr/share/php/Symfony/Component/Cache/autoload.php:php-symfony-cache sidekiq:ruby-sidekiq \
    /usr/lib/python3/dist-packages/celery/__init__.py:python3-celery /usr/lib/python3/dist-packages/rq/__init__.py:python3-rq
  if command -v micromamba >/dev/null; then
    timeout 3m micromamba create -q -y -p "$DISTSTORE_REDIS_PY" -c conda-forge --no-deps redis-py=7.4.0 # without a Python, it lands at the top
    timeout 3m micromamba create -q -y -p "$results/redis-8" -c conda-forge redis-server=8.8.0
  else
    install pip:python3-pip
    timeout 3m pip install -q --target "$DISTSTORE_REDIS_PY" redis==7.4.0
  fi
}

# Small disks for the tests that fill one.
mkdir "$small" "$medium"
if mount -t tmpfs -o size=40m tmpfs "$small" 2>/dev/null; then export DISTSTORE_SMALL_DISK=$small; fi
if mount -t tmpfs -o size=400m tmpfs "$medium" 2>/dev/null; then export DISTSTORE_MEDIUM_DISK=$medium; fi

# Some tests run the built programs as another user, who may not have access to this folder.
if ! setpriv --reuid=65534 --regid=65534 --clear-groups test -r "$PWD/README.md"; then
  chmod o+x . "$results"
  mkdir "$here"
  if mount --bind . "$here" 2>/dev/null; then cd "$here" || exit; fi
fi
