#!/usr/bin/env bash
# apt-install.sh PACKAGE...
#
# Installs Debian's packages as root, and starts none of their services, now or at the next boot. The tests start the
# programs themselves, and Debian's Redis would take the port of `make run`. Earlier services stay as they are.
set -euo pipefail
export LC_ALL=C PATH="$PATH:/usr/sbin:/sbin"

# A package that is only half configured counts too, because it may have enabled its service before it failed.
packages() {
	dpkg-query -Wf '${db:Status-Status} ${binary:Package}\n' | sed -nE 's/^(installed|half-configured|triggers-[a-z]+) //p' | sort
}

# disable PACKAGE works without systemctl, which a machine may lack. Upgrades keep a service disabled.
disable() {
	local file name
	dpkg-query -L "$1" | while read -r file; do
		name=${file##*/}
		case $file in
		/etc/init.d/*) if compgen -G "/etc/rc?.d/S??$name" >/dev/null; then update-rc.d "$name" disable; fi ;;
		*/lib/systemd/system/"$name") [ ! -d /etc/systemd/system ] || find /etc/systemd/system -lname "*/$name" -delete ;;
		esac
	done
}

finish() {
	rm -rf "$stubs" "$no_cluster"
	for package in $(comm -13 <(echo "$before") <(packages)); do
		[ "$package" = systemd ] || disable "$package" # systemd's own units are the login prompt and the like
	done
}

before=$(packages)
if [[ " $* " = *" libapache2-mod-php "* ]] && grep -qx apache2 <<<"$before"; then
	echo "Nothing was installed, because libapache2-mod-php would turn PHP on in this machine's Apache." >&2
	echo "Install that package yourself, or run the tests in a container." >&2
	exit 1
fi

stubs=$(mktemp -d)
no_cluster=/etc/postgresql-common/createcluster.d/hapax-tests.conf
trap finish EXIT

# Packages start their services through these two programs. A policy-rc.d would stop them too, but it holds for the whole
# machine, and would stay if this script were killed.
ln -s /bin/true "$stubs/invoke-rc.d"
ln -s /bin/true "$stubs/deb-systemd-invoke"

if [[ " $* " = *" postgresql "* ]]; then
	mkdir -p "${no_cluster%/*}"
	echo "create_main_cluster = false" >"$no_cluster"
fi

DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=1 apt-get install -y -q --no-install-recommends --no-upgrade --no-remove \
	-o "DPkg::Path=$stubs:/usr/sbin:/usr/bin:/sbin:/bin" "$@"
