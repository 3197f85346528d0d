package osimage

import (
	"archive/tar"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	"aead.dev/minisign"
)

const (
	// maxText is the maximum size in bytes of the manifest and of its signature.
	maxText = 64 << 10
	// maxFile is the maximum size in bytes of each other file.
	maxFile = 512 << 20
)

// unpacking is the state of reading a bundle.
type unpacking struct {
	dir      string
	keys     []minisign.PublicKey
	text     map[string][]byte
	sums     map[string]string
	manifest *Manifest
}

// UnpackUpdate reads a bundle and writes its files and its manifest to dir. A bundle of [CreateUpdate]
// begins with the manifest and its signature, so a wrong signature is found at once.
func UnpackUpdate(r io.Reader, dir string, keys []minisign.PublicKey) (Manifest, error) {
	u := &unpacking{dir: dir, keys: keys, text: map[string][]byte{}, sums: map[string]string{}}
	archive := tar.NewReader(r)
	for first := true; ; first = false {
		h, err := archive.Next()
		switch {
		case errors.Is(err, io.EOF) && !first:
			return u.end()
		case errors.Is(err, io.ErrUnexpectedEOF) && !first:
			return Manifest{}, errTruncated
		case err != nil && first:
			return Manifest{}, errNoUpdate
		case err != nil:
			return Manifest{}, fmt.Errorf("read update: %w", err)
		case h.Typeflag == tar.TypeDir:
			continue
		case h.Typeflag != tar.TypeReg:
			return Manifest{}, fmt.Errorf("read update: %s is not a regular file", h.Name)
		}
		if err := u.take(path.Clean(h.Name), archive); err != nil {
			return Manifest{}, err
		}
	}
}

var errTruncated = errors.New("the update file is truncated: download it again")

// take reads one file.
func (u *unpacking) take(name string, r io.Reader) error {
	if u.text[name] != nil || u.sums[name] != "" {
		return fmt.Errorf("read update: the archive contains %s twice", name)
	}
	switch name {
	case ManifestName, signatureName:
		b, err := io.ReadAll(io.LimitReader(r, maxText+1))
		if err != nil {
			return readError(err)
		}
		if len(b) > maxText {
			return fmt.Errorf("read update: %s is larger than %d bytes", name, maxText)
		}
		u.text[name] = b
		return u.verify()
	case Kernel, Initramfs:
		sum, err := save(filepath.Join(u.dir, name), r)
		if err != nil {
			return err
		}
		u.sums[name] = sum
		return nil
	}
	return fmt.Errorf("read update: unexpected file %s in the archive", name)
}

// readError returns [errTruncated] if the bundle ended too early, and else err with context.
func readError(err error) error {
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return errTruncated
	}
	return fmt.Errorf("read update: %w", err)
}

// verify checks the manifest as soon as both it and its signature were read.
func (u *unpacking) verify() error {
	text, signature := u.text[ManifestName], u.text[signatureName]
	if text == nil || signature == nil {
		return nil
	}
	if err := verify(u.keys, text, signature); err != nil {
		return err
	}
	m, err := ParseManifest(text)
	if err != nil {
		return err
	}
	u.manifest = &m
	return m.checkArchitecture()
}

// end checks that all files were read and have the signed hashes.
func (u *unpacking) end() (Manifest, error) {
	for _, name := range []string{ManifestName, signatureName} {
		if u.text[name] == nil {
			return Manifest{}, missing(name)
		}
	}
	for _, name := range UpdateFiles() {
		switch u.sums[name] {
		case u.manifest.SHA256[name]:
		case "":
			return Manifest{}, missing(name)
		default:
			return Manifest{}, fmt.Errorf("%s does not match its signed checksum: download the update again", name)
		}
	}
	return *u.manifest, os.WriteFile(filepath.Join(u.dir, ManifestName), u.text[ManifestName], 0o600)
}

func missing(name string) error {
	return fmt.Errorf("%s is missing: the update file is truncated, or was not created by 'skep os sign'", name)
}

// save writes a file and returns its hash.
func save(to string, r io.Reader) (string, error) {
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	from := &errorReader{r: io.LimitReader(r, maxFile+1)}
	n, err := io.Copy(io.MultiWriter(f, h), from)
	if closeErr := f.Close(); err == nil {
		err = closeErr
	}
	switch {
	case from.err != nil:
		return "", readError(from.err)
	case err != nil:
		return "", err
	case n > maxFile:
		return "", fmt.Errorf("read update: %s is larger than %d bytes", filepath.Base(to), maxFile)
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// errorReader keeps the error of a reader, to distinguish it from that of a writer.
type errorReader struct {
	r   io.Reader
	err error
}

func (r *errorReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		r.err = err
	}
	return n, err
}

// Sum returns the SHA-256 of the files, one after the other, in hexadecimal digits.
func Sum(names ...string) (sum string, err error) {
	err = joined(names, func(r io.Reader, _ int64) (err error) {
		sum, err = SumOf(r)
		return err
	})
	return sum, err
}

// SumOf is [Sum] for the content of a reader.
func SumOf(r io.Reader) (string, error) {
	h := sha256.New()
	if _, err := io.Copy(h, r); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

// ReadManifest returns the manifest of a bundle. It does not check the signature; the node
// that gets the update does.
func ReadManifest(r io.Reader) (Manifest, error) {
	archive := tar.NewReader(r)
	for {
		h, err := archive.Next()
		if err != nil {
			return Manifest{}, errNoUpdate
		}
		if path.Clean(h.Name) != ManifestName {
			continue
		}
		b, err := io.ReadAll(io.LimitReader(archive, maxText))
		if err != nil {
			return Manifest{}, readError(err)
		}
		return ParseManifest(b)
	}
}

var errNoUpdate = errors.New("not an OS update: expected a file created by 'skep os sign'")
