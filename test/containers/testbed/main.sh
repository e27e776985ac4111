#!/usr/bin/env bash
# Calls one function of the testbed: bash main.sh FUNCTION [ARGUMENT…]
# PROJECT is the package's folder, TOOLS keeps the downloaded programs, and WORK has the files of one run.
set -Eeuo pipefail
MAIN=$(readlink -f "${BASH_SOURCE[0]}")
# Host N has the address $NET.0.1N, and its containers are in $NET.N.0/24. The control plane and DNS are at $NET.0.1.
NET=10.77
DOCKER_HOST_NUMBER=9

# within SECONDS COMMAND…: repeats the command until it succeeds.
within() {
  local limit=$1 end=$((SECONDS + $1))
  shift
  until "$@" >/dev/null 2>&1; do
    if ((SECONDS >= end)); then echo "not within $limit s: $*" >&2; return 1; fi
    sleep 0.5
  done
}

for part in programs isolation hosts docker kubernetes diagnosis; do source "$(dirname "$MAIN")/$part.sh"; done
"$@"
