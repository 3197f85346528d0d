// Disk builds the OS image from Debian's signed kernel and boot loader and the static
// binary, without root and without loop devices.
//
//	go run ./packaging/disk image       everything that is published
//	go run ./packaging/disk initramfs   the kernel and the initramfs alone, to boot directly
//	go run ./packaging/disk lock        pins the newest package versions in packaging/contents
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"

	"skep/packaging/contents"
)

// builder is one run: its settings, and where packages are.
type builder struct {
	version, binary, out string
	cloud, notices       bool
	level                int
	extras               contents.Extras
	debian               *debian
	target               target
	work                 string // a directory that goes when the run ends
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "disk:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	var b builder
	flags := flag.NewFlagSet("disk", flag.ContinueOnError)
	flags.StringVar(&b.version, "version", "dev", "version of the image")
	flags.StringVar(&b.binary, "binary", "bin/skep", "static binary that becomes the first process")
	flags.StringVar(&b.out, "out", "bin", "directory for what is built")
	arch := flags.String("arch", tools, "machines that it is for: amd64 or arm64")
	flags.BoolVar(&b.cloud, "cloud", false, "take the kernel for virtual machines and few modules: smaller, and boots faster")
	flags.BoolVar(&b.notices, "notices", false, "add the files that packaging/scripts/notices wrote beside the binary")
	flags.IntVar(&b.level, "level", 19, "how hard zstd compresses, 1 to 19")
	cache := flags.String("debian", "bin/debian", "directory for Debian's packages")
	with := flags.String("with", "", "heavy parts to add, such as \"graphics microcode firmware\"")
	locked := flags.Bool("locked", false, "fail if Debian no longer has a package of packages.lock, instead of taking the newest")
	kernel := flags.String("kernel", "locked", "Debian's kernel to take: locked, or newest")
	if len(args) == 0 {
		return errors.New("want a command: image, initramfs or lock")
	}
	if err := flags.Parse(args[1:]); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flags.Arg(0))
	}
	if *kernel != "locked" && *kernel != "newest" {
		return fmt.Errorf("unknown kernel %q; want locked or newest", *kernel)
	}
	var err error
	if b.target, err = findTarget(*arch); err != nil {
		return err
	}
	if b.extras, err = contents.With(strings.Fields(*with)...); err != nil {
		return err
	}
	if b.cloud && strings.TrimSpace(*with) != "" {
		return errors.New("an image with -cloud has no firmware, microcode or graphics: leave out -cloud or -with")
	}
	// Debian has depmod and mkfs.vfat there, but only root has these directories in PATH.
	if err = os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin:/sbin"); err != nil {
		return err
	}
	if b.debian, err = newDebian(*cache, sources); err != nil {
		return err
	}
	b.debian.locked = *locked
	b.debian.newestKernel = *kernel == "newest"
	defer b.debian.warn(os.Stderr)
	if err = os.MkdirAll(b.out, 0o755); err != nil {
		return err
	}
	return b.do(ctx, args[0])
}

func (b *builder) do(ctx context.Context, command string) (err error) {
	if b.out, err = filepath.Abs(b.out); err != nil {
		return err
	}
	if b.work, err = os.MkdirTemp(b.out, "image"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(b.work)) }()
	switch command {
	case "image":
		return b.outputs(ctx)
	case "initramfs":
		s, err := b.system(ctx)
		if err != nil {
			return err
		}
		return b.write(s)
	case "lock":
		return b.lock(ctx)
	}
	return fmt.Errorf("unknown command %q; want image, initramfs or lock", command)
}

// lock writes the newest versions into the list that the next build takes.
func (b *builder) lock(ctx context.Context) error {
	ps, err := b.debian.newest(ctx)
	if err != nil {
		return err
	}
	var text strings.Builder
	text.WriteString("# Made by \"go run ./packaging/disk lock\": package, version, SHA-256.\n")
	for _, p := range ps {
		fmt.Fprintln(&text, p)
	}
	return os.WriteFile("packaging/contents/packages.lock", []byte(text.String()), 0o644)
}
