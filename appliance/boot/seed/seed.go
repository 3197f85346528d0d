package seed

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
)

const (
	// maxSize limits each document, also after it is decompressed.
	maxSize = config.MaxSize
	// maxValues limits the values of a YAML document, with its aliases written out.
	maxValues = 10_000
)

// Seed is the content of one source. Where a source has several documents, the first to give a value wins.
type Seed struct {
	// Source names the source for people.
	Source string
	// NodeFile is nil if the source has none, or one with only comments.
	NodeFile []byte
	// Files belong in /etc/skep. Their names are relative and cannot leave it.
	Files map[string][]byte
	// Hostname is empty or one valid label.
	Hostname string
	// Network is nil or as valid as that of a node file.
	Network *config.Network
	// Warning says what was left out and why, one line for each part.
	Warning string
}

// offerNodeFile takes a node file, unless the seed has one.
func (s *Seed) offerNodeFile(text []byte) {
	if s.NodeFile == nil && !config.IsEmpty(text) {
		s.NodeFile = text
	}
}

// offerFile takes a file, unless the seed has one of that name.
func (s *Seed) offerFile(name string, content []byte) {
	if s.Files == nil {
		s.Files = map[string][]byte{}
	}
	if _, ok := s.Files[name]; !ok {
		s.Files[name] = content
	}
}

// offerHostname takes the first of the names, unless the seed has one.
func (s *Seed) offerHostname(names ...string) {
	for _, name := range names {
		s.Hostname = cmp.Or(s.Hostname, firstLabel(name))
	}
}

// warn notes that a part is not used, if err is not nil.
func (s *Seed) warn(part string, err error) {
	if err != nil {
		line := fmt.Sprintf("%s is not used: %.300s", part, strings.Join(strings.Fields(err.Error()), " "))
		s.Warning = strings.TrimSpace(s.Warning + "\n" + line)
	}
}

// firstLabel makes a valid host name of the part before the first dot.
func firstLabel(name string) string {
	name, _, _ = strings.Cut(strings.TrimSpace(name), ".")
	name = strings.Trim(strings.Map(func(r rune) rune {
		isLetter := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z'
		isDigit := '0' <= r && r <= '9'
		if isLetter || isDigit {
			return r
		}
		return '-'
	}, name), "-")
	return strings.TrimRight(name[:min(len(name), 63)], "-")
}

func readAll(r io.Reader, limit int) ([]byte, error) {
	b, err := io.ReadAll(io.LimitReader(r, int64(limit)+1))
	if len(b) > limit {
		return nil, fmt.Errorf("it is larger than %d bytes", limit)
	}
	return b, err
}

// decodeYAML decodes untrusted text into out. It leaves out unchanged if the text has no document.
func decodeYAML(text []byte, out any) (err error) {
	defer func() {
		if r := recover(); r != nil { // the library has had such bugs, and this is the first process
			err = fmt.Errorf("it is not YAML: %v", r)
		}
	}()
	var root yaml.Node
	if err := yaml.Unmarshal(text, &root); err != nil || root.IsZero() {
		return err
	}
	if spend(&root, maxValues) < 0 {
		return fmt.Errorf("it has more than %d values", maxValues)
	}
	return root.Decode(out)
}

// spend subtracts the size of a document, with its aliases expanded, from a budget, and returns the rest.
// A few nested aliases can expand to gigabytes, so it stops as soon as the budget is negative.
func spend(n *yaml.Node, budget int) int {
	budget -= 1 + len(n.Value)/1024
	if n.Alias != nil && budget >= 0 {
		return spend(n.Alias, budget)
	}
	for _, c := range n.Content {
		if budget < 0 {
			break
		}
		budget = spend(c, budget)
	}
	return budget
}
