package appliance

// Version and Commit are those of the binary; the build sets them.
var (
	Version = "dev"     //nolint:gochecknoglobals // the linker can set nothing else
	Commit  = "unknown" //nolint:gochecknoglobals // as above
)

// UpdateKey is the public key that updates of the OS image are signed with. The build
// sets it; empty means none.
var UpdateKey string
