#!/usr/bin/env bash
# Builds a release in bin/release: an archive for each system, a Debian package and an image for each Linux, the Helm
# chart, the client libraries, an SBOM, and the checksums of all.
#   tools/release.sh [--archives] VERSION linux/amd64 darwin/arm64 …
# With --archives it builds only the archives, in bin/archive. They need no toolchain but Go.
# SOURCE_URL names the repository in the labels of the images.
# The same commit and the same versions of the tools give the same bytes, except in the SBOM. Needs GNU tar.
set -euo pipefail
cd "$(dirname "$0")/.."
only_archives=false
if [ "$1" = --archives ]; then
	only_archives=true
	shift
fi
version=$1
shift
export SOURCE_DATE_EPOCH
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) # the time of every file
umask 022
tar=$(command -v gtar || echo tar) # GNU tar is gtar on macOS
if [[ $("$tar" --version) != *"GNU tar"* ]]; then
	echo "tools/release.sh needs GNU tar. On macOS, run: brew install gnu-tar" >&2
	exit 1
fi
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT
if $only_archives; then
	out=bin/archive
	rm -f "$out"/hapax-*.tar.gz # an archive that was unpacked here stays, because it may hold data and secrets
else
	out=bin/release
	rm -rf "$out"
fi
mkdir -p "$out"

tools/licenses.sh ./cmd/server ./cmd/hapax >"$stage/LICENSE"

# The version of a Debian package begins with a number, and a candidate is older than its release.
debian_version=${version#v}
[[ $debian_version == [0-9]*.* ]] || debian_version=0~$SOURCE_DATE_EPOCH+$version
debian_version=${debian_version/-rc/~rc}
debian_version=${debian_version//-/+}

examples=(deploy/gateway.yaml deploy/users.acl deploy/*alerts.yaml deploy/backup/hapax-backup.*)

# debian ARCHITECTURE makes a package around the programs in $dir.
debian() {
	local root=$stage/debian-$1
	install -D -t "$root/usr/bin" "$dir/hapax-server" "$dir/hapax"
	install -Dm 644 "$stage/completion.bash" "$root/usr/share/bash-completion/completions/hapax"
	install -Dm 644 "$stage/completion.zsh" "$root/usr/share/zsh/vendor-completions/_hapax"
	install -Dm 644 "$stage/completion.fish" "$root/usr/share/fish/vendor_completions.d/hapax.fish"
	install -Dm 644 -t "$root/usr/lib/systemd/system" deploy/systemd/*
	install -Dm 644 -t "$root/usr/share/hapax" "${examples[@]}"
	install -Dm 644 "$stage/LICENSE" "$root/usr/share/doc/hapax/copyright"
	install -dm 750 "$root/etc/hapax"
	install -m 640 deploy/hapax.conf "$root/etc/hapax/hapax.conf"
	install -D -t "$root/DEBIAN" deploy/debian/{postinst,prerm,postrm}
	echo /etc/hapax/hapax.conf >"$root/DEBIAN/conffiles"
	sed "s/@VERSION@/$debian_version/; s/@ARCH@/$1/" deploy/debian/control >"$root/DEBIAN/control"
	# GitHub would rename a file with a ~, and SHA256SUMS would no longer find it.
	dpkg-deb --root-owner-group --threads-max=1 --build "$root" "$out/hapax_${debian_version//\~/-}_$1.deb"
}

# image ARCHITECTURE makes a file for `docker load`. The image has no RUN, so another architecture needs no emulator.
# The file is not compressed, because Podman 4.3 failed to load it after gzip.
image() {
	GOARCH=$1 BUILDER=buildah IMAGE=docker-archive:$out/hapax-image-$version-$1.tar:hapax:$version \
		tools/image.sh "$version" --platform "linux/$1" --pull-never --quiet \
		--build-arg "REVISION=$(git rev-parse HEAD)" ${SOURCE_URL:+--build-arg "SOURCE_URL=$SOURCE_URL"}
}

# archive DIRECTORY FILE packs a directory.
archive() {
	"$tar" -C "${1%/*}" --sort=name --owner=0 --group=0 --numeric-owner --mode=go=u-w --mtime="@$SOURCE_DATE_EPOCH" \
		-c "${1##*/}" | gzip -9n >"$out/$2"
	echo "built $out/$2"
}

for system; do
	name=hapax-$version-${system/\//-}
	dir=$stage/programs/$name
	mkdir -p "$dir"
	# Without -buildvcs=false the binary would depend on how the repository was cloned.
	for program in server:hapax-server hapax:hapax; do
		GOOS=${system%/*} GOARCH=${system#*/} CGO_ENABLED=0 go build -trimpath -buildvcs=false \
			-ldflags "-s -w -X main.version=$version" -o "$dir/${program#*:}" "./cmd/${program%:*}"
	done
	cp "$stage/LICENSE" README.md deploy/hapax.conf "${examples[@]}" deploy/systemd/* "$dir"
	archive "$dir" "$name.tar.gz"
done
if $only_archives; then
	exit 0
fi

# A program for another system cannot run here, and the completions are the same for all.
CGO_ENABLED=0 go build -trimpath -buildvcs=false -o "$stage/completer" ./cmd/hapax
for shell in bash zsh fish; do
	"$stage/completer" completion "$shell" >"$stage/completion.$shell"
done

for system; do
	if [[ $system == linux/* ]]; then
		dir=$stage/programs/hapax-$version-${system/\//-}
		debian "${system#*/}"
		image "${system#*/}"
	fi
done

# Only the programs contain code of others. The packages and the images have the same programs as the archives.
SYFT_CHECK_FOR_APP_UPDATE=false syft scan "dir:$stage/programs" --quiet --source-name hapax --source-version "$version" \
	--output "spdx-json=$out/hapax-$version.spdx.json"

# helm package would write the current time into the archive. A chart needs a semantic version.
chart_version=${version#v}
[[ $chart_version =~ ^[0-9]+\.[0-9]+\.[0-9]+ ]] || chart_version=0.0.0+$version
cp -r deploy/helm/hapax "$stage"
cp LICENSE "$stage/hapax"
sed -i "/^#/d; s/^version:.*/version: $chart_version/; s/^appVersion:.*/appVersion: \"$version\"/" "$stage/hapax/Chart.yaml"
archive "$stage/hapax" "hapax-chart-$chart_version.tgz"

clients/python/check.sh wheel "$out" "$version"

# The other libraries get their version in a copy, so that the tree stays as it is. npm would drop the part after a +.
library_version=${chart_version/#0.0.0+/0.0.0-g}
tar -c -C clients --exclude=node_modules --exclude=target js java rust | tar -x -C "$stage"
# A package has its README, but not the manual.
sed -i 's|](\.\./\.\./|](https://github.com/hapaxkv/hapax/blob/main/|g' "$stage"/{js,rust}/README.md
(
	cd "$stage/js"
	npm ci --prefer-offline --ignore-scripts --no-audit --no-fund --loglevel=error
	npm pkg set version="$library_version"
	npm pack --silent
)
mv "$stage"/js/*.tgz "$out"

sed -i "s|^  <version>.*<|  <version>$library_version<|" "$stage"/java/{,starter/}pom.xml
mvn --batch-mode --quiet --file "$stage/java/all.xml" package -Dmaven.test.skip -Dproject.build.outputTimestamp="$SOURCE_DATE_EPOCH"
mv "$stage"/java/{,starter/}target/hapax-*.jar "$out"
# The commands of docs/operating/install.md install each jar with its POM.
cp "$stage/java/pom.xml" "$out/hapax-client-$library_version.pom"
cp "$stage/java/starter/pom.xml" "$out/hapax-spring-boot-starter-$library_version.pom"

sed -i "s/^version = .*/version = \"$library_version\"/" "$stage/rust/Cargo.toml"
# make test-artefacts compiles the crate.
cargo package --quiet --no-verify --manifest-path "$stage/rust/Cargo.toml" --target-dir "$stage/rust/target"
mv "$stage"/rust/target/package/*.crate "$out"

checksums=$(cd "$out" && sha256sum -- *)
echo "$checksums" >"$out/SHA256SUMS"
