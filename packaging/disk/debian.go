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
	"regexp"
	"strings"

	"skep/packaging/kernel"
)

// sources are where packages come from, whatever this machine itself runs.
const sources = `deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian trixie main
deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] http://deb.debian.org/debian-security trixie-security main
`

// tools is the architecture of the programs that the builder runs.
const tools = "amd64"

// wanted are the packages that images are made of, for "lock". Of the kernels, Debian's
// own name is an empty package that depends on the newest.
var wanted = []string{
	"linux-image-amd64", "linux-image-cloud-amd64",
	"shim-signed", "grub-efi-amd64-signed", "grub-efi-amd64-bin", "grub-pc-bin", "ca-certificates",
	"linux-image-arm64:arm64", "linux-image-cloud-arm64:arm64",
	"shim-signed:arm64", "grub-efi-arm64-signed:arm64", "grub-efi-arm64-bin:arm64",
	// grub-mkimage has to fit GRUB's modules, so it comes with all that it needs.
	"grub-common", "libc6", "liblzma5", "libdevmapper1.02.1", "libselinux1", "libudev1", "libpcre2-8-0", "libcap2",
	"e2fsck-static:arm64", "e2fsck-static",
}

// debian fetches packages of Debian 13 without root and unpacks them side by side.
type debian struct {
	dir     string   // of what was unpacked
	env     []string // of apt
	updated bool
}

func newDebian(dir string) (*debian, error) {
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
	return &debian{dir: dir, env: append(os.Environ(), "APT_CONFIG="+apt+"/apt.conf", "LC_ALL=C")}, err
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

// unpack returns the directory with a locked package's files.
func (d *debian) unpack(ctx context.Context, p kernel.Package) (string, error) {
	dir := filepath.Join(d.dir, strings.ReplaceAll(p.Name+"_"+p.Version, ":", "%3a"))
	if _, err := os.Stat(dir); err == nil {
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

// download fetches a package into a new directory. An empty version is the newest.
func (d *debian) download(ctx context.Context, name, version string) (p kernel.Package, file string, err error) {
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
	want := name
	if version != "" {
		want += "=" + version
	}
	if _, err = d.run(ctx, tmp, "apt-get", "-qq", "download", want); err != nil {
		if version != "" {
			err = fmt.Errorf("%w\nDebian may have replaced this version: \"go run ./packaging/disk lock\" takes the newest ones", err)
		}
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
	return kernel.Package{Name: name, Version: strings.TrimSpace(out), SHA256: hex.EncodeToString(sum[:])}, files[0], err
}

var dependsOnKernel = regexp.MustCompile(`(?m)^ *Depends: (linux-image-\S+)`)

// newest returns the wanted packages as Debian has them today.
func (d *debian) newest(ctx context.Context) ([]kernel.Package, error) {
	if err := d.update(ctx); err != nil {
		return nil, err
	}
	var ps []kernel.Package
	for _, name := range wanted {
		out, err := d.run(ctx, "", "apt-cache", "depends", name)
		if err != nil {
			return nil, err
		}
		if m := dependsOnKernel.FindStringSubmatch(out); m != nil {
			_, arch, foreign := strings.Cut(name, ":")
			name, _, _ = strings.Cut(m[1], ":")
			if foreign {
				name += ":" + arch
			}
		}
		p, file, err := d.download(ctx, name, "")
		if err != nil {
			return nil, err
		}
		os.RemoveAll(filepath.Dir(file))
		ps = append(ps, p)
	}
	return ps, nil
}
