// Package release has the version of Hapax. It is a constant, so a program reports it however it was built.
//
// Nothing decides by it what another process or a file can do: formats and protocols have versions of their own.
package release

// Version is that of the programs, the image, the Helm chart and all packages. To change it, run tools/version.sh
// with the new one, which also writes the copies that other formats need.
const Version = "0.16.0"
