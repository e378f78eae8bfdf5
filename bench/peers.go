package main

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
)

// Two more servers take part in the lasting loads.
const (
	kvrocks = "kvrocks" // the peer that also keeps values on disk
	floor   = "floor"   // shows what the machine allows, see floorServer
)

// lastingPeers returns Kvrocks if it is on the PATH, and the floor. Beside another build of Hapax, there are none.
func lastingPeers(o options) (all []contender, err error) {
	if o.before != "" {
		return nil, nil
	}
	if path, err := exec.LookPath(kvrocks); err == nil {
		all = append(all, contender{name: kvrocks, binary: path})
	}
	self, err := os.Executable()
	return append(all, contender{name: floor, binary: self}), err
}

// arguments returns the command line for settings of Redis. Kvrocks and the floor sync every write, whatever these say.
func (c contender) arguments(dir, port string, settings []string) []string {
	address := []string{"--bind", "127.0.0.1", "--port", port, "--dir", dir}
	switch c.name {
	case floor:
		return []string{floor, port, dir}
	case kvrocks:
		return append(address, "--rocksdb.write_options.sync", "yes")
	}
	return append(append(append(address, "--save", ""), c.args...), settings...)
}

// becomeFloorIfAsked does not return if this process was started as the floor.
func becomeFloorIfAsked() {
	if len(os.Args) != 4 || os.Args[1] != floor {
		return
	}
	port, err := strconv.Atoi(os.Args[2])
	if err == nil {
		err = serveFloor(port, os.Args[3])
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}
