// Preinit is the first process that the kernel of the OS image starts. It unpacks Skep's binary,
// replaces its own file with it, and executes it as the same process.
//
// The kernel unpacks an initramfs into a tmpfs, which may take only half of the memory that is free
// early in the boot. On the smallest supported machine that is less than the system needs, although
// the machine has enough memory. So the initramfs carries the binary compressed, and this program
// lifts the limit first.
package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/klauspost/compress/zstd"
)

const (
	program = "/init"
	packed  = "/init.zst"
)

func main() {
	// /sbin/modprobe is a link to /init, and the kernel runs it this early to look for faster ciphers.
	// Skep loads those before it needs them, and the drivers of all devices when it starts.
	if os.Getpid() != 1 {
		os.Exit(1)
	}
	// When the first process ends, the kernel restarts the machine, which costs an update one of its tries.
	fmt.Fprintf(os.Stderr, "skep: %v\nskep: the system is damaged, or the machine has too little memory\n", start())
	os.Exit(1)
}

// start returns only if it fails.
func start() error {
	// Nothing else can fill the root directory: Skep makes it read-only before it starts the node.
	if err := syscall.Mount("", "/", "", syscall.MS_REMOUNT, "size=100%"); err != nil {
		return fmt.Errorf("enlarge the root file system: %w", err)
	}
	if err := replace(program, packed); err != nil {
		return fmt.Errorf("unpack %s: %w", packed, err)
	}
	return fmt.Errorf("run %s: %w", program, syscall.Exec(program, os.Args, os.Environ()))
}

// replace replaces a program with the content of a compressed file, and removes that file to free its memory.
func replace(program, packed string) error {
	from, err := os.Open(packed)
	if err != nil {
		return err
	}
	defer from.Close()
	content, err := zstd.NewReader(from, zstd.WithDecoderLowmem(false)) // or it moves its window after each MiB
	if err != nil {
		return err
	}
	defer content.Close()
	// A running program cannot be overwritten.
	to, err := os.OpenFile(program+".new", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o755)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, content)
	if err = errors.Join(err, to.Close()); err != nil {
		return err
	}
	return errors.Join(os.Rename(to.Name(), program), os.Remove(packed))
}
