// Package datadir knows the files of a data directory: their names, the manifest that lists them, and what a start
// loads from them. The server and all tools ask it, so they agree. It never holds the keys of a store, and never
// imports the engine.
//
// A running store changes its directory through Dir, which alone removes files.
package datadir
