package nodeadd

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"

	"github.com/klauspost/compress/gzip"
	"github.com/moby/moby/client/pkg/versions"
)

// payload is a file to install on a server.
type payload struct {
	path string
	// kind is deb, rpm, tar.gz or binary.
	kind string
	// arch and version are empty if the name of a package does not say them.
	arch, version string
}

// maxPayload is several times the size of the binary.
const maxPayload = 512 << 20

// choosePayload returns the file for a server: path itself, the matching one if path is a directory, or this binary if
// path is empty.
func choosePayload(path string, s survey) (p payload, err error) {
	arch := goArch(s.get("arch"))
	if arch != "amd64" && arch != "arm64" {
		return p, fmt.Errorf("the machine's architecture is %s, but nodes need amd64 or arm64", arch)
	}
	if path == "" {
		if runtime.GOOS != "linux" || runtime.GOARCH != arch {
			return p, fmt.Errorf("the machine's architecture is linux/%s, but this binary is for %s/%s: specify a release's package or directory with --package", arch, runtime.GOOS, runtime.GOARCH)
		}
		if path, err = os.Executable(); err != nil {
			return p, err
		}
	}
	entries, dirErr := os.ReadDir(path)
	if dirErr != nil {
		return payloadFor(path, s)
	}
	var fitting []payload
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), "skep") {
			continue
		}
		if p, err := payloadFor(filepath.Join(path, entry.Name()), s); err == nil && p.arch == arch {
			fitting = append(fitting, p)
		}
	}
	if len(fitting) == 0 {
		return p, fmt.Errorf("%s has no package or binary of Skep for the machine's architecture, linux/%s", path, arch)
	}
	preference := []string{"deb", "rpm", "tar.gz", "binary"}
	return slices.MinFunc(fitting, func(a, b payload) int {
		return cmp.Or(compareVersions(b.version, a.version), slices.Index(preference, a.kind)-slices.Index(preference, b.kind))
	}), nil
}

// payloadFor describes a file, and returns an error if it does not fit the server.
func payloadFor(path string, s survey) (payload, error) {
	name := filepath.Base(path)
	p := payload{path: path, kind: "binary", version: releaseNumber(name)}
	p.arch = regexp.MustCompile(`amd64|arm64`).FindString(goArch(name))
	for _, kind := range []string{"deb", "rpm", "tar.gz"} {
		if strings.HasSuffix(name, "."+kind) {
			p.kind = kind
		}
	}
	info, err := os.Stat(path)
	if err == nil && (!info.Mode().IsRegular() || info.Size() > maxPayload) {
		err = fmt.Errorf("%s is not a package: want a file of at most %d MiB", path, maxPayload>>20)
	}
	if err == nil && p.kind == "binary" {
		p.arch, err = binaryArch(path)
	}
	installer := map[string]string{"deb": "dpkg", "rpm": "rpm"}[p.kind]
	switch arch := goArch(s.get("arch")); {
	case err != nil:
		return p, err
	case p.arch != "" && p.arch != arch:
		return p, fmt.Errorf("the machine's architecture is %s, but %s is for %s", arch, name, p.arch)
	case installer != "" && !s.hasTool(installer):
		return p, fmt.Errorf("the machine has no %s to install %s: use the release's .tar.gz, or its directory", installer, name)
	}
	return p, nil
}

// isThisBinary reports whether the payload is the running program, whose file name has no version.
func (p payload) isThisBinary() bool {
	path, _ := os.Executable() // Stat fails for an empty path
	self, selfErr := os.Stat(path)
	file, fileErr := os.Stat(p.path)
	return selfErr == nil && fileErr == nil && os.SameFile(self, file)
}

func binaryArch(path string) (string, error) {
	f, err := elf.Open(path)
	if err != nil {
		return "", fmt.Errorf("%s is not a .deb, .rpm, .tar.gz or Linux binary: %w", path, err)
	}
	defer f.Close()
	if slices.ContainsFunc(f.Progs, func(p *elf.Prog) bool { return p.Type == elf.PT_INTERP }) {
		return "", fmt.Errorf("%s is not a static binary: use the one from 'make build', or specify a release with --package", path)
	}
	return goArch(strings.ToLower(strings.TrimPrefix(f.Machine.String(), "EM_"))), nil
}

// releaseNumber returns the first version such as 1.2.0 in a text, or "".
func releaseNumber(text string) string { return regexp.MustCompile(`\d+\.\d+\.\d+`).FindString(text) }

func compareVersions(a, b string) int {
	switch {
	case versions.LessThan(a, b):
		return -1
	case versions.GreaterThan(a, b):
		return 1
	}
	return 0
}

// whyKeep returns why a payload must not replace the installed Skep, or "" if it may.
func (p payload) whyKeep(s survey, wouldLock bool) string {
	installed := releaseNumber(s.get("version"))
	isPackage := p.kind == "deb" || p.kind == "rpm"
	replacesUpload := isPackage && !s.is("packaged")
	switch order := compareVersions(p.version, installed); {
	case p.version == "" || installed == "":
		return "the versions cannot be compared"
	case order < 0 || order == 0 && !replacesUpload:
		return "the package is not newer"
	case s.get("binary") != "/usr/bin/skep" || s.is("packaged") && !isPackage:
		return "it was installed in another way (at another path, or by the package manager)"
	case wouldLock:
		return "an upgrade would lock this manager"
	}
	return ""
}

// read returns the bytes to upload, and the SHA-256 of the file. A binary is compressed.
func (p payload) read() (data []byte, sum string, err error) {
	if data, err = os.ReadFile(p.path); err != nil {
		return nil, "", err
	}
	sum = fmt.Sprintf("%x", sha256.Sum256(data))
	list, _ := os.ReadFile(filepath.Join(filepath.Dir(p.path), "SHA256SUMS")) // only a release's directory has it
	for line := range strings.Lines(string(list)) {
		if want, name, _ := strings.Cut(strings.TrimSpace(line), "  "); name == filepath.Base(p.path) && want != sum {
			return nil, "", fmt.Errorf("%s does not match its checksum in SHA256SUMS: download it again", p.path)
		}
	}
	if p.kind != "binary" {
		return data, sum, nil
	}
	var packed bytes.Buffer
	w, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed) // the level is valid
	_, err = w.Write(data)
	err = errors.Join(err, w.Close())
	return packed.Bytes(), sum, err
}
