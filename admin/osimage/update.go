package osimage

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"

	"aead.dev/minisign"
)

// The files of a bundle.
const (
	Kernel    = "vmlinuz"
	Initramfs = "initrd.zst"
	// ManifestName is also the name of the manifest's copy in a slot.
	ManifestName  = "manifest.json"
	signatureName = "manifest.json.minisig"
)

// UpdateFiles returns the names of a system's files, in the order of a bundle.
func UpdateFiles() []string { return []string{Kernel, Initramfs} }

// Manifest says what is in a bundle.
type Manifest struct {
	Version string `json:"version"`
	// Architecture is a GOARCH. If it is empty, every machine accepts the update.
	Architecture string `json:"architecture,omitempty"`
	// SHA256 has the files' hashes in hexadecimal digits, by name.
	SHA256 map[string]string `json:"sha256"`
}

// ParseManifest parses a manifest and checks that it has a hash of every file.
func ParseManifest(b []byte) (Manifest, error) {
	var m Manifest
	if err := json.Unmarshal(b, &m); err != nil {
		return m, fmt.Errorf("%s: %w", ManifestName, err)
	}
	if m.Version == "" {
		return m, fmt.Errorf("%s: version is missing", ManifestName)
	}
	for _, name := range UpdateFiles() {
		if sum, err := hex.DecodeString(m.SHA256[name]); err != nil || len(sum) != 32 {
			return m, fmt.Errorf("%s: no SHA-256 of %s", ManifestName, name)
		}
	}
	return m, nil
}

// Digest returns a hash of all files. It depends only on their content.
func (m Manifest) Digest() string {
	h := sha256.New()
	for _, name := range UpdateFiles() {
		_, _ = io.WriteString(h, strings.ToLower(m.SHA256[name])) // never fails
	}
	return hex.EncodeToString(h.Sum(nil))
}

// checkArchitecture returns an error if the system is for other machines.
func (m Manifest) checkArchitecture() error {
	if m.Architecture != "" && m.Architecture != runtime.GOARCH {
		return fmt.Errorf("wrong CPU architecture: the update is for %s, and this machine is %s", m.Architecture, runtime.GOARCH)
	}
	return nil
}

var errNoKey = errors.New("no public key to verify the update with: this build has none built in; set os.update_key in the node file, or specify --key")

// verify returns nil if one of the keys signed the message.
func verify(keys []minisign.PublicKey, message, signature []byte) error {
	if len(keys) == 0 {
		return errNoKey
	}
	if slices.ContainsFunc(keys, func(k minisign.PublicKey) bool { return minisign.Verify(k, message, signature) }) {
		return nil
	}
	var s minisign.Signature
	if err := s.UnmarshalText(signature); err != nil {
		return fmt.Errorf("%s is not a minisign signature: %w", signatureName, err)
	}
	var known []string
	for _, k := range keys {
		if k.ID() == s.KeyID {
			return fmt.Errorf("the signature does not match %s: the file was changed after it was signed with key %016X", ManifestName, s.KeyID)
		}
		known = append(known, fmt.Sprintf("%016X", k.ID()))
	}
	return fmt.Errorf("the update is signed with key %016X, but this node trusts only %v", s.KeyID, known)
}
