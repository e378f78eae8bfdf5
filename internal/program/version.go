package program

import "github.com/hapaxkv/hapax/internal/base/release"

// version is what the program reports, unless the linker has given the build another label.
var version = release.Version
