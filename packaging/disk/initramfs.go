package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"skep/net/modules"
	"skep/packaging/contents"
)

// smallMachine is the memory that the firmware and the kernel leave free early in the boot, on a machine
// with 384 MB and UEFI. It was measured in QEMU, for amd64.
const smallMachine = 296 * mib

// fitsSmallMachine reports whether the kernel of that machine can unpack an initramfs. Its files may
// take half of the memory that is free beside the packed archive. The worst case is a boot over the
// network, after which that archive is in memory twice.
func fitsSmallMachine(packed, unpacked int) bool { return unpacked <= (smallMachine-2*packed)/2 }

// system is what a machine boots: the kernel and its first file system, packed.
type system struct{ vmlinuz, microcode, initrd []byte }

// slotInitrd is the file initrd.zst of a slot. With the microcode in it, every GRUB and
// every node that knows only two files takes it.
func (s system) slotInitrd() []byte { return slices.Concat(s.microcode, s.initrd) }

// system builds the kernel's half of an image around the binary.
func (b *builder) system(ctx context.Context) (s system, err error) {
	root, err := b.kernel(ctx)
	if err != nil {
		return s, err
	}
	images, err := filepath.Glob(root + "/boot/vmlinuz-*")
	if err != nil || len(images) != 1 {
		return s, fmt.Errorf("%s has %d kernels; want 1", root, len(images))
	}
	if s.vmlinuz, err = os.ReadFile(images[0]); err != nil {
		return s, err
	}
	var cpio bytes.Buffer
	a := newArchive(&cpio)
	if err = b.initramfs(ctx, a, root, strings.TrimPrefix(filepath.Base(images[0]), "vmlinuz-")); err != nil {
		return s, err
	}
	if s.microcode, err = b.microcode(ctx); err != nil {
		return s, err
	}
	if s.initrd, err = b.compress(ctx, cpio.Bytes()); err != nil {
		return s, err
	}
	if !fitsSmallMachine(len(s.microcode)+len(s.initrd), a.memory) {
		fmt.Fprintln(os.Stderr, "WARNING: this image is too large for some machines with 384 MB of memory")
	}
	return s, nil
}

// kernelSuffix ends the name of the kernel's package.
func (b *builder) kernelSuffix() string {
	if b.cloud {
		return "-cloud-" + b.target.arch + b.target.suffix()
	}
	return "-" + b.target.arch + b.target.suffix()
}

// kernel unpacks the kernel and has depmod list its modules, which Debian does when a
// kernel is installed.
func (b *builder) kernel(ctx context.Context) (string, error) {
	root, err := b.pkg(ctx, "linux-image-", b.kernelSuffix())
	if err != nil {
		return "", err
	}
	if _, err = os.Stat(root + "/lib"); errors.Is(err, fs.ErrNotExist) {
		if err = os.Symlink("usr/lib", root+"/lib"); err != nil {
			return "", err
		}
	}
	versions, err := os.ReadDir(root + "/lib/modules")
	if err != nil || len(versions) != 1 {
		return "", fmt.Errorf("%s has the modules of %d kernels; want 1: %w", root, len(versions), err)
	}
	// The last list that depmod writes.
	if _, err = os.Stat(path.Join(root, "lib/modules", versions[0].Name(), "modules.devname")); err == nil {
		return root, nil
	}
	_, err = b.debian.run(ctx, "", "depmod", "-b", root, versions[0].Name())
	return root, err
}

// initramfs writes the whole system but the kernel. It is the root directory of a running machine.
func (b *builder) initramfs(ctx context.Context, a *archive, root, version string) error {
	roots, err := b.certificates(ctx)
	if err != nil {
		return err
	}
	fsck, err := b.read(ctx, "e2fsck-static"+b.target.suffix(), "usr/sbin/e2fsck.static")
	if err != nil {
		return err
	}
	if b.hasMicrocode() {
		// The kernel also unpacks the microcode before this archive. Empty files free that memory.
		a.file(intelMicrocode, 0o644, nil)
		a.file(amdMicrocode, 0o644, nil)
	}
	for _, dir := range []string{"boot/config", "boot/esp", "dev", "etc", "proc", "run", "sys", "tmp", "var"} {
		a.dir(dir)
	}
	for _, dir := range []string{"data", "home", "mnt", "opt", "srv"} {
		a.link(dir, "var/"+dir) // what is written there is on the data partition
	}
	a.file("etc/localtime", 0o644, utc())
	a.file("etc/timezone", 0o644, []byte("Etc/UTC\n"))
	a.device("dev/console", 0o600, 5, 1) // without it the first process has no output
	a.file("etc/os-release", 0o644, fmt.Appendf(nil, `NAME=Skep
ID=skep
VERSION_ID=%s
PRETTY_NAME="Skep %s"
`, b.version, b.version))
	a.file("etc/ssl/certs/ca-certificates.crt", 0o644, roots)
	if err := b.firstProcess(ctx, a); err != nil {
		return err
	}
	a.file("sbin/e2fsck", 0o755, fsck)
	for _, program := range []string{"modprobe", "poweroff", "reboot"} { // all that the kernel runs
		a.link("sbin/"+program, "/init")
	}
	if err := b.modules(ctx, a, filepath.Join(root, "lib/modules", version), "lib/modules/"+version); err != nil {
		return err
	}
	if err := b.carryLoaders(ctx, a); err != nil {
		return err
	}
	a.file(".complete", 0o644, nil) // the last: who finds it knows that all was unpacked
	return a.close()
}

// firstProcess adds the compressed binary, and the program that unpacks it (packaging/preinit).
func (b *builder) firstProcess(ctx context.Context, a *archive) error {
	binary, err := os.ReadFile(b.binary)
	if err != nil {
		return err
	}
	packed, err := b.compress(ctx, binary)
	if err != nil {
		return err
	}
	file := filepath.Join(b.work, "preinit")
	build := exec.CommandContext(ctx, "go", "build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w -buildid=", "-o", file, "skep/packaging/preinit")
	build.Env = append(os.Environ(), "CGO_ENABLED=0", "GOARCH="+b.target.arch)
	build.Stderr = os.Stderr
	if err = build.Run(); err != nil {
		return fmt.Errorf("build packaging/preinit: %w", err)
	}
	preinit, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	a.file("init", 0o755, preinit)
	a.file("init.zst", 0o644, packed)
	return nil
}

// seldom matches the required modules that many machines never load. They stay packed.
var seldom = regexp.MustCompile(`^kernel/(fs/(xfs|udf|isofs|erofs|squashfs|fuse)|net/(tls|8021q|vmw_vsock)|` +
	`drivers/(md|nvme|hv|misc|net/(ethernet|bonding|wireguard|macvlan|ipvlan|tun)))`)

// modules adds the chosen modules, their firmware, and the lists of depmod without the others. With
// -cloud, those that every machine loads are unpacked: emulated machines need seconds for that. The full
// image leaves that memory to containers.
func (b *builder) modules(ctx context.Context, a *archive, dir, to string) error {
	db, err := modules.Open(dir)
	if err != nil {
		return err
	}
	required, err := contents.Required(db)
	if err != nil {
		return err
	}
	files := slices.Clone(required)
	if !b.cloud {
		if files, err = contents.Generic(db, b.extras.Modules...); err != nil {
			return err
		}
		if err = b.firmware(ctx, a, dir, files); err != nil {
			return err
		}
	}
	slices.Sort(files)
	names := map[string]bool{}
	var unpacked []string // old and new paths
	for _, file := range files {
		module, err := os.ReadFile(filepath.Join(dir, file))
		if err != nil {
			return err
		}
		if plain, packed := strings.CutSuffix(file, ".xz"); packed && b.cloud && !seldom.MatchString(file) {
			if module, err = filter(ctx, module, "xz", "-dc"); err != nil {
				return fmt.Errorf("%s: %w", file, err)
			}
			unpacked = append(unpacked, file, plain)
			file = plain
		}
		a.file(path.Join(to, file), 0o644, module)
		name, _, _ := strings.Cut(path.Base(file), ".ko")
		names[strings.ReplaceAll(name, "-", "_")] = true
	}
	for _, list := range []struct {
		name   string
		module func(fields []string) string // that a line is about
	}{
		{"modules.alias", func(f []string) string { return f[len(f)-1] }},
		{"modules.builtin", nil},
		{"modules.dep", func(f []string) string { return strings.TrimSuffix(f[0], ":") }},
		{"modules.devname", func(f []string) string { return f[0] }},
		{"modules.softdep", func(f []string) string { return f[min(1, len(f)-1)] }},
	} {
		text, err := os.ReadFile(filepath.Join(dir, list.name))
		if err != nil {
			return err
		}
		var kept strings.Builder
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if list.module != nil && len(fields) > 0 && fields[0] != "#" {
				name, _, _ := strings.Cut(path.Base(list.module(fields)), ".ko")
				if !names[strings.ReplaceAll(name, "-", "_")] {
					continue
				}
			}
			kept.WriteString(line)
		}
		a.file(path.Join(to, list.name), 0o644, []byte(strings.NewReplacer(unpacked...).Replace(kept.String())))
	}
	return nil
}

// utc returns the time zone UTC as a file of RFC 8536, version 2. Containers mount it.
func utc() []byte {
	// No transitions, one type of time, four bytes of names; then that type and its name.
	block := "TZif2" + strings.Repeat("\x00", 15+4*4) + "\x00\x00\x00\x01\x00\x00\x00\x04" + "\x00\x00\x00\x00\x00\x00UTC\x00"
	return []byte(block + block + "\nUTC0\n")
}

// filter returns the output of a program for an input.
func filter(ctx context.Context, input []byte, name string, args ...string) ([]byte, error) {
	c := exec.CommandContext(ctx, name, args...)
	c.Stdin, c.Stderr = bytes.NewReader(input), os.Stderr
	return c.Output()
}

func (b *builder) compress(ctx context.Context, data []byte) ([]byte, error) {
	return filter(ctx, data, "zstd", "-q", "-T0", fmt.Sprintf("-%d", b.level), "-c")
}

// certificates returns the roots that registries are checked against, as one file.
func (b *builder) certificates(ctx context.Context) ([]byte, error) {
	root, err := b.pkg(ctx, "ca-certificates", "")
	if err != nil {
		return nil, err
	}
	files, err := filepath.Glob(root + "/usr/share/ca-certificates/mozilla/*.crt")
	if err != nil || len(files) < 50 {
		return nil, fmt.Errorf("%s has %d certificates; want some 140", root, len(files))
	}
	var all []byte
	for _, file := range files {
		one, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		all = append(all, one...)
	}
	return all, nil
}
