package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// target is a kind of machine that images are for.
type target struct {
	arch      string   // as Go and Debian call it
	bios      bool     // it may start from the first sector
	microcode bool     // the kernel updates its processors
	serial    []string // the kernel's names that its first serial port may have
	efi       string   // how UEFI ends the names of its programs
	grub      string   // GRUB's name for its UEFI
}

var targets = map[string]target{
	"amd64": {arch: "amd64", bios: true, microcode: true, serial: []string{"ttyS0"}, efi: "x64", grub: "x86_64-efi"},
	"arm64": {arch: "arm64", serial: []string{"ttyS0", "ttyAMA0"}, efi: "aa64", grub: "arm64-efi"}, // Graviton has ttyS0
}

func findTarget(arch string) (target, error) {
	t, ok := targets[arch]
	if !ok {
		return t, fmt.Errorf("there is no image for %q; want %s", arch, strings.Join(slices.Sorted(maps.Keys(targets)), " or "))
	}
	return t, nil
}

// removable is what UEFI starts from a disk that it has not seen before.
func (t target) removable() string { return "EFI/BOOT/BOOT" + strings.ToUpper(t.efi) + ".EFI" }

// arguments are those of the kernel. The last console is where the first process prints.
// The ciphers' tests of themselves take an emulated processor seven seconds.
func (t target) arguments() string {
	consoles := []string{"console=tty0"}
	for _, port := range t.serial {
		consoles = append(consoles, "console="+port+",115200")
	}
	return strings.Join(consoles, " ") + " panic=10 printk.devkmsg=on cryptomgr.notests"
}

// suffix ends the names of locked packages for this kind of machine. Those that the
// builder runs itself, and those for all machines, have none.
func (t target) suffix() string {
	if t.arch == tools {
		return ""
	}
	return ":" + t.arch
}
