//go:build artefacts && linux

package artefacts

import (
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
)

// buildService defines "build NAME VERSION". Its package enables and starts a service through Debian's own helpers. The
// service only adds its name to the file started.
const buildService = `build() {
mkdir -p $1/DEBIAN $1/etc/init.d $1/lib/systemd/system
printf 'Package: %s\nVersion: %s\nArchitecture: all\nMaintainer: test\nDescription: test\n' $1 $2 >$1/DEBIAN/control
printf '[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n' >$1/lib/systemd/system/$1.service
cat >$1/etc/init.d/$1 <<END
#!/bin/sh
### BEGIN INIT INFO
# Provides: $1
# Default-Start: 2
# Default-Stop: 0
### END INIT INFO
echo $1 >>/download/started
END
cat >$1/DEBIAN/postinst <<END
#!/bin/sh -e
if deb-systemd-helper --quiet was-enabled $1.service; then deb-systemd-helper enable $1.service; fi
update-rc.d $1 defaults
invoke-rc.d --force $1 start
[ $1 != probe-broken ]
END
chmod 755 $1/DEBIAN $1/DEBIAN/postinst $1/etc/init.d/$1
dpkg-deb --build $1
}
`

func TestTestDepsStartsNoService(t *testing.T) {
	t.Parallel()
	root := newPrivateRoot(t)
	harness.Write(t, root.path+"/download/apt-install.sh", harness.Read(t, "../tools/apt-install.sh"))
	const atBoot = `find /etc/rc2.d /etc/systemd/system \( -name 'S??probe-*' -o -name 'probe-*' \) -printf '%f '`
	wantOnlyTheOldOne := func() {
		t.Helper()
		harness.WantEqual(t, "probe-old", root.run("cat started"))
		harness.WantEqual(t, "S01probe-old probe-old.service", root.run(atBoot))
		harness.WantEqual(t, "probe-old\t1", root.run("dpkg-query -W probe-old"))
	}
	root.run(buildService + "build probe-old 1; dpkg -i probe-old.deb")
	wantOnlyTheOldOne()

	root.run(buildService + "build probe-old 2; build probe-new 1; bash apt-install.sh ./probe-old.deb ./probe-new.deb; dpkg -s probe-new")
	wantOnlyTheOldOne()

	root.run(buildService + "build probe-broken 1; ! bash apt-install.sh ./probe-broken.deb")
	wantOnlyTheOldOne()
}
