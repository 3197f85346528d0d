// Package upgrade updates the system of the OS image. The disk has room for two systems, called
// slots, on its EFI system partition (ESP). The package writes an update to the slot that does
// not run, reads it back, and puts it on trial: the new system has three starts to become
// healthy, and is then promoted. Otherwise GRUB starts the old one again.
//
// Invariant: a power cut at any moment leaves a slot that starts. The package never writes
// to the running slot. It does not write to the other slot either while the running one is
// on trial. It changes GRUB's state after the whole system is on the disk.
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
// proven.go handles a damaged block, and network.go a system that has lost a network card.
//
// The files install.go and medium.go write the system to a whole disk, from an image or from the ISO.
package upgrade
