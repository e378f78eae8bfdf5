#!/bin/sh
# Builds the files of the container image, for the Dockerfile and for image.sh. tools/image-files.sh DIRECTORY [VERSION]
set -eu
out=$1
flags="-s -w ${2:+-X main.version=$2}"
umask 022
export CGO_ENABLED=0 GOOS=linux

bin=$out/programs/usr/local/bin
go build -trimpath -buildvcs=false -ldflags "$flags" -o "$out/programs/hapax-server" ./cmd/server
go build -trimpath -buildvcs=false -ldflags "$flags" -o "$bin/hapax" ./cmd/hapax
ln -s ../../../hapax-server "$bin/hapax-server"
ln -s ../../../hapax-server "$bin/redis-cli"
sh tools/licenses.sh ./cmd/server ./cmd/hapax >"$out/programs/LICENSE"

# A new volume takes its mode from the image, so any user id can write to it. COPY keeps the mode of a directory only if
# it copies the parent, and Docker ignores --chmod=777 for the destination itself.
mkdir "$out/volumes" "$out/temporary"
mkdir -m 777 "$out/volumes/data" "$out/volumes/backup"
mkdir -m 1777 "$out/temporary/tmp"
