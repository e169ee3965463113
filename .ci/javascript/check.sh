#!/usr/bin/env bash
# Checks the dashboard's JavaScript with ESLint, and its JSDoc types with TypeScript.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
dashboard=$here/../../src/HttpApi/Dashboard

# These files have no types. Every other file is checked.
unchecked=(api app changes configuration dialogs elements events feeds format hot keys map names nodes numbers operate
  overview queues situation value vendor)

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"
mkdir Dashboard
cp "$here"/{*.json,eslint.config.js} .
cp "$dashboard"/*.js "$dashboard"/vendor/package*.json Dashboard
cp "$dashboard"/vendor/entry.js Dashboard/vendor.js # the bundle lacks the types of the libraries
for name in "${unchecked[@]}"; do
  sed -i '1i /* eslint-disable */ // @ts-nocheck' "Dashboard/$name.js"
done
npm ci --silent --no-audit --no-fund --ignore-scripts
npm ci --silent --no-audit --no-fund --ignore-scripts --omit=dev --prefix Dashboard
node_modules/.bin/eslint --quiet Dashboard/*.js
node_modules/.bin/tsc
