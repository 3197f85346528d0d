// Package upgrade implements A/B updates of the OS image. The EFI system partition (ESP) holds two versions of the
// OS, in two "slots". An update is written to the slot that is not running, read back, and put "on trial": the new
// version has three boots to become healthy, and is then promoted to be the default. Otherwise GRUB boots the old
// version again.
//
// Invariant: a power cut at any moment leaves a bootable slot. The package never writes to the running slot, nor to
// the other slot while the running one is on trial. It changes GRUB's state only after the whole new version is on
// the disk.
//
// Package appliance drains the node and restarts the machine.
//
// # Order of an update
//
// The bundle is verified as a whole, unpacked in the data directory, before the ESP
// changes. Then GRUB's state drops the other slot; the slot is cleared, written, synced,
// read back and compared; then it goes on trial. The environment block is overwritten in
// place, and all that changes in it is in one sector. A trial that is healthy for a
// minute is first written to that block and then reported to PID 1 (/run/skep/healthy),
// which restarts the machine after five minutes without the report. Then the system
// replaces GRUB and shim for UEFI, if it carries newer ones.
//
// # Slots
//
// The files slots*.go decide which of the disk's two systems starts. Each has its kernel and its
// initramfs in a directory of the ESP, slotA or slotB. GRUB's environment block (grubenv) says which
// slot GRUB loads, and GRUB counts the starts of a system on trial down in that block.
//
// Changes are pure functions of [Slots]; only [ReadSlots] and [WriteSlots] access a file.
// A power cut during WriteSlots leaves the old state or the new one, never a third.
//
//	                 slot try tries   the next start
//	normal            A    -    -     A
//	staged            A    B    3     B, and GRUB writes tries=2
//	on trial          A    B   2, 1   B, and GRUB writes one less
//	tries used up     A    B    0     A, which clears try and tries
//	promoted          B    -    -     B
//
// proven.go handles a damaged block, and network.go a system that has lost a network interface.
//
// The files install.go and medium.go write the system to a whole disk, from an image or from the ISO.
package upgrade
