//go:build profile

package main

import (
	"log"
	"os"
	"runtime/pprof"
)

// Each process of this build leaves a CPU profile in the directory PROFILES. See tools/profile.sh.
func init() {
	f, err := os.CreateTemp(os.Getenv("PROFILES"), "*.prof")
	if err == nil {
		err = pprof.StartCPUProfile(f)
	}
	if err != nil {
		log.Fatal(err)
	}
	exit = func(code int) {
		pprof.StopCPUProfile()
		os.Exit(code)
	}
}
