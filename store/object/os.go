package object

// OS is the state of a node's operating system, if that is the OS image.
type OS struct {
	// Running is the system that runs.
	Running OSSystem
	// Trial is set until the running system has been healthy long enough. Until
	// then the next start may be that of the other system.
	Trial bool
	// Live is set if the system runs from memory, without a disk.
	Live bool
	// Other is the system in the other slot, if there is one.
	Other *OSSystem `json:",omitempty"`
	// Staged is set if the next start tries the other system.
	Staged bool
	// Failed is the last update if it was rolled back.
	Failed *OSFailure `json:",omitempty"`
}

// OSSystem is a kernel and an initramfs in a slot.
type OSSystem struct {
	Slot string
	// Version is empty if it is unknown.
	Version string
	// Digest is that of the kernel and the initramfs, by which an update is
	// recognised. It is empty for a system that came with a disk image.
	Digest string `json:",omitempty"`
}

// OSFailure is an update that was rolled back.
type OSFailure struct {
	OSSystem
	Reason string
}
