#!/usr/bin/env bash
# Builds the image, and pushes it to a registry. It logs in first if REGISTRY_USER and REGISTRY_TOKEN are set.
#
#   docker/push.sh HOST/OWNER/diststore:VERSION
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."
image=${1:?usage: docker/push.sh HOST/OWNER/diststore:VERSION}

docker build --network host -f docker/Dockerfile --build-arg COMMIT="$(git rev-parse HEAD)" -t "$image" .
if [[ -n ${REGISTRY_USER:-} ]]; then
  docker login "${image%%/*}" --username "$REGISTRY_USER" --password-stdin <<<"$REGISTRY_TOKEN"
fi
docker push "$image"
