package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"skep/packaging/contents"
)

// sources are where packages come from, whatever this machine itself runs.
const sources = `deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main non-free-firmware
deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian-security trixie-security main non-free-firmware
`

// tools is the architecture of the programs that the builder runs.
const tools = "amd64"

// wanted are the packages that images are made of, for "lock". Of the kernels, Debian's
// own name is an empty package that depends on the newest.
var wanted = []string{
	"linux-image-amd64", "linux-image-cloud-amd64",
	"shim-signed", "grub-efi-amd64-signed", "grub-pc-bin", "ca-certificates",
	"linux-image-arm64:arm64", "linux-image-cloud-arm64:arm64",
	"shim-signed:arm64", "grub-efi-arm64-signed:arm64",
	// grub-mkimage has to fit GRUB's modules, so it comes with all that it needs.
	"grub-common", "libc6", "liblzma5", "libdevmapper1.02.1", "libselinux1", "libudev1", "libpcre2-8-0", "libcap2",
	"e2fsck-static:arm64", "e2fsck-static",
	"amd64-microcode", "firmware-amd-graphics", "firmware-bnx2", "firmware-bnx2x", "firmware-cavium",
	"firmware-intel-graphics", "firmware-intel-misc", "firmware-misc-nonfree", "firmware-myricom",
	"firmware-netxen", "firmware-qlogic", "firmware-realtek", "intel-microcode",
}

// debian fetches packages of Debian 13 without root and unpacks them side by side.
type debian struct {
	dir     string   // of what was unpacked
	env     []string // of apt
	updated bool
	// locked forbids other packages than those of packages.lock.
	locked bool
	// newestKernel takes Debian's newest kernel in place of the locked one, also with locked.
	newestKernel bool
	// used has, for each locked package that was needed, the one that was taken.
	used map[contents.Package]contents.Package
}

func newDebian(dir, sources string) (*debian, error) {
	dir, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	apt := filepath.Join(dir, "apt")
	for _, d := range []string{"state/lists/partial", "cache/archives/partial"} {
		if err = os.MkdirAll(filepath.Join(apt, d), 0o755); err != nil {
			return nil, err
		}
	}
	config := fmt.Sprintf(`Dir::State %q;
Dir::State::status "/dev/null";
Dir::Cache %q;
Dir::Etc::sourcelist %q;
Dir::Etc::sourceparts "/dev/null";
APT::Architecture "amd64";
APT::Architectures {"amd64"; "arm64";};
APT::Sandbox::User "root";
Acquire::Retries "5";
`, apt+"/state", apt+"/cache", apt+"/sources.list")
	err = errors.Join(os.WriteFile(apt+"/apt.conf", []byte(config), 0o644), os.WriteFile(apt+"/sources.list", []byte(sources), 0o644))
	env := append(os.Environ(), "APT_CONFIG="+apt+"/apt.conf", "LC_ALL=C")
	return &debian{dir: dir, env: env, used: map[contents.Package]contents.Package{}}, err
}

func (d *debian) run(ctx context.Context, dir, name string, args ...string) (string, error) {
	c := exec.CommandContext(ctx, name, args...)
	var stderr bytes.Buffer
	c.Dir, c.Env, c.Stderr = dir, d.env, &stderr
	out, err := c.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s", name, strings.Join(args, " "), err, stderr.String())
	}
	return string(out), nil
}

func (d *debian) update(ctx context.Context) error {
	if d.updated {
		return nil
	}
	_, err := d.run(ctx, "", "apt-get", "-qq", "update")
	d.updated = err == nil
	return err
}

func (d *debian) directory(p contents.Package) string {
	return filepath.Join(d.dir, strings.ReplaceAll(p.Name+"_"+p.Version, ":", "%3a"))
}

// has reports whether a package is unpacked.
func (d *debian) has(p contents.Package) bool {
	_, err := os.Stat(d.directory(p))
	return err == nil
}

// unpack returns the directory with a package's files.
func (d *debian) unpack(ctx context.Context, p contents.Package) (string, error) {
	dir := d.directory(p)
	if d.has(p) {
		return dir, nil
	}
	got, file, err := d.download(ctx, p.Name, p.Version)
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(filepath.Dir(file))
	if got.SHA256 != p.SHA256 {
		return "", fmt.Errorf("%s %s has the SHA-256 %s; packages.lock says %s", p.Name, p.Version, got.SHA256, p.SHA256)
	}
	root := filepath.Join(filepath.Dir(file), "root")
	if _, err := d.run(ctx, "", "dpkg", "-x", file, root); err != nil {
		return "", err
	}
	return dir, os.Rename(root, dir)
}

// download fetches a package into a new directory.
func (d *debian) download(ctx context.Context, name, version string) (p contents.Package, file string, err error) {
	if err = d.update(ctx); err != nil {
		return p, "", err
	}
	tmp, err := os.MkdirTemp(d.dir, "download")
	if err != nil {
		return p, "", err
	}
	defer func() {
		if err != nil {
			os.RemoveAll(tmp)
		}
	}()
	want := name + "=" + version
	if _, err = d.run(ctx, tmp, "apt-get", "-qq", "download", want); err != nil {
		return p, "", err
	}
	files, err := filepath.Glob(tmp + "/*.deb")
	if err != nil || len(files) != 1 {
		return p, "", fmt.Errorf("%s: %d files: %w", want, len(files), errors.Join(err, fs.ErrNotExist))
	}
	b, err := os.ReadFile(files[0])
	if err != nil {
		return p, "", err
	}
	out, err := d.run(ctx, "", "dpkg-deb", "-f", files[0], "Version")
	sum := sha256.Sum256(b)
	return contents.Package{Name: name, Version: strings.TrimSpace(out), SHA256: hex.EncodeToString(sum[:])}, files[0], err
}
