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

// Origin records where a machine's node file came from. Without it, a start could not tell a copy, which
// follows its source, from an operator's own file, which nothing may replace. It is stored beside the file.
type Origin struct {
	// Source names the source that the node file was copied from. It is empty if the file is no copy.
	Source string `json:",omitempty"`
	// Digest identifies the node file and the other files that were copied, to detect a change of the source.
	Digest string `json:",omitempty"`
	// Text is the source's last node file that parsed. The source's next change is measured against it.
	Text []byte `json:",omitempty"`
	// Cloud is set if a metadata service has the node file, too. Containers are then kept from it.
	Cloud bool `json:",omitempty"`
	// Hostname and Network are the last that a source gave. They apply if the node file has none.
	Hostname string          `json:",omitempty"`
	Network  *config.Network `json:",omitempty"`
}

// ReadOrigin returns the origin that is stored in a directory. For one that is missing or damaged it returns
// the zero origin, so that the node file counts as the operator's, and stays.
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

// Offer is the seed of a source that has answered. Cloud is as in [Origin].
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
	first := slices.IndexFunc(offers, func(s Offer) bool { return s.NodeFile != nil })
	if first >= 0 && o.Open(hasFile) {
		offer := &offers[first]
		next.Source = offer.Source
		next.Digest = digest(offer.Seed)
		next.Cloud = offer.Cloud
		// While the source is unchanged the copy is left alone, with the changes made through the API.
		sourceChanged := next.Digest != o.Digest
		if sourceChanged || !hasFile {
			take = offer
		}
		if parses(offer.NodeFile) {
			next.Text = offer.NodeFile
		}
	}
	// In reverse order, so that the first source wins. If none has a value, the former one stays.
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
// node has run with. It gets the source's changes, and keeps its other contents.
func (o Origin) Renewed(present, offered []byte) []byte {
	if o.Text == nil || config.IsEmpty(present) {
		return offered // there is no earlier file to compare with, or nothing to keep
	}
	if !parses(offered) {
		// It is taken as it is, so that the node reports the mistake with the source's line numbers.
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
