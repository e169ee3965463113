#!/usr/bin/env bash
# The health check of containers and of the Debian package: succeeds if the program is ready. It uses bash alone,
# because the runtime image has no HTTP client. If the program serves TLS only, it needs openssl too.
#
#   healthy DEFAULT_PORT [DEFAULT_HTTPS_PORT]
address=${Diststore__Node__Address:-127.0.0.1}
request() { printf 'GET /health/ready HTTP/1.1\r\nHost: %s:%s\r\nConnection: close\r\n\r\n' "$address" "$port"; }

plain=${Diststore__Security__PlainClients:-Anywhere}
if [[ ${plain,,} == loopback && $address != 127.* ]]; then address=127.0.0.1; fi
if [[ ${plain,,} == nowhere ]]; then
    port=${Diststore__Https__Port:-$2}
    # The program's own certificate identifies this client too, if the server needs one.
    own=()
    [[ -z ${Diststore__Https__CertificateFile:-} ]] || own=(-cert "$Diststore__Https__CertificateFile" -key "${Diststore__Https__KeyFile:-}")
    exec 3< <(request | timeout 5 openssl s_client -quiet -connect "$address:$port" "${own[@]}" 2>/dev/null)
else
    port=${Diststore__Http__Port:-$1}
    exec 3<>"/dev/tcp/$address/$port" || exit 1
    request >&3
fi
read -r -t 5 _ status _ <&3
[[ $status == 200 ]]
