package seed

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"skep/admin/config"
	"skep/store/durable"
)

const fileName = ".origin"

// Origin is what a machine remembers of its sources.
type Origin struct {
	// Source is where the node file was copied from. It is empty if it was not.
	Source string `json:",omitempty"`
	// Digest identifies what was copied.
	Digest string `json:",omitempty"`
	// Text is the last file of the source that parsed.
	Text []byte `json:",omitempty"`
	// Cloud is set if a metadata service has the node file, too.
	Cloud bool `json:",omitempty"`
	// Hostname and Network stand in for those that the node file does not have.
	Hostname string          `json:",omitempty"`
	Network  *config.Network `json:",omitempty"`
}

// ReadOrigin returns the origin that is stored in a directory, or the zero one.
func ReadOrigin(dir string) (o Origin) {
	if text, err := os.ReadFile(filepath.Join(dir, fileName)); err == nil && json.Unmarshal(text, &o) != nil {
		return Origin{}
	}
	return o
}

// Write stores the origin in a directory.
func (o Origin) Write(dir string) error {
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	return durable.ReplaceFile(filepath.Join(dir, fileName), text, 0o600)
}

// Offer is what a source has.
type Offer struct {
	Seed
	Cloud bool
}

// Open reports whether a source may provide the node file. hasFile is set if the partition has one.
func (o Origin) Open(hasFile bool) bool { return !hasFile || o.Source != "" }

// Next returns the origin after the given offers, which are in the order of their sources. take is the
// offer whose node file has to be copied, or nil.
func (o Origin) Next(hasFile bool, offers []Offer) (next Origin, take *Offer) {
	next = o
	if i := slices.IndexFunc(offers, func(s Offer) bool { return s.NodeFile != nil }); i >= 0 && o.Open(hasFile) {
		next.Source, next.Digest, next.Cloud = offers[i].Source, digest(offers[i].Seed), offers[i].Cloud
		if next.Digest != o.Digest || !hasFile {
			take = &offers[i]
		}
		if parses(offers[i].NodeFile) {
			next.Text = offers[i].NodeFile
		}
	}
	for _, s := range slices.Backward(offers) {
		if s.Hostname != "" {
			next.Hostname = s.Hostname
		}
		if s.Network != nil {
			next.Network = s.Network
		}
	}
	return next, take
}

// Renewed returns the node file after a source has changed its own. present is the file that the
// node has run with. A file that does not parse is taken as it is, so that the node reports its lines.
func (o Origin) Renewed(present, offered []byte) []byte {
	if o.Text == nil || config.IsEmpty(present) || !parses(offered) {
		return offered
	}
	return config.Rebase(present, o.Text, offered)
}

func parses(text []byte) bool {
	_, err := config.Parse(text, "")
	return err == nil
}

func digest(s Seed) string {
	h := sha256.New()
	h.Write(s.NodeFile)
	for _, name := range slices.Sorted(maps.Keys(s.Files)) {
		sum := sha256.Sum256(s.Files[name])
		h.Write(append([]byte("\x00"+name+"\x00"), sum[:]...))
	}
	return hex.EncodeToString(h.Sum(nil))
}

// NetworkOf returns the network of a machine whose node file has the given one.
func (o Origin) NetworkOf(file config.Network) config.Network {
	if o.Network == nil {
		return file
	}
	if len(file.Interfaces) == 0 {
		file.Interfaces = o.Network.Interfaces
	}
	if len(file.NTP) == 0 {
		file.NTP = o.Network.NTP
	}
	return file
}
