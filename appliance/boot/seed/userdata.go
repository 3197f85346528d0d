package seed

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
	"skep/store/plaintext"
)

var (
	errForeign = errors.New("expected a node file, or a #cloud-config that writes /etc/swarm.yaml")
	errMixed   = errors.New("it mixes node file keys with the other keys")
)

// addUserData reads user-data or vendor-data, and adds the values that the seed does not have yet. The data
// is a node file, a cloud-config, or a MIME message of those. part names it in warnings.
func (s *Seed) addUserData(part string, data []byte) {
	data, err := unwrap(data)
	text := plaintext.Normalize(data)
	first, _, _ := strings.Cut(string(bytes.TrimSpace(text)), "\n")
	first = strings.ToLower(strings.TrimSpace(first))
	isBinary := !utf8.Valid(text) && bytes.ContainsRune(text, 0)
	switch {
	case err != nil:
	case first == "#cloud-config":
		err = s.addCloudConfig(text)
	case strings.HasPrefix(first, "#!"):
		err = fmt.Errorf("it is a script, and this machine has no shell; %w", errForeign)
	case isMIME(first):
		err = s.addParts(text)
	case isForeign(first) || isBinary:
		err = fmt.Errorf("its format is not supported; %w", errForeign)
	default:
		// Even if it does not parse: the node then reports the mistake with its line.
		s.offerNodeFile(data)
	}
	// Vendor-data in another format is the provider's, and nothing that a user could mend.
	// One that has keys of a node file was meant for us, and does get a warning.
	otherFormat := errors.Is(err, errForeign) && !errors.Is(err, errMixed)
	ofProvider := strings.HasPrefix(part, "vendor") && otherFormat
	if !ofProvider {
		s.warn(part, err)
	}
}

// isForeign reports whether a first line begins another format of cloud-init.
func isForeign(line string) bool {
	marks := []string{"#include", "#cloud-", "#part-handler", "## template:"}
	return slices.ContainsFunc(marks, func(mark string) bool { return strings.HasPrefix(line, mark) })
}

// unwrap removes layers of base64 and gzip. A node file is never base64: it has a colon.
func unwrap(data []byte) (_ []byte, err error) {
	for range 4 {
		if isGzip(data) {
			if data, err = gunzip(data); err != nil {
				return nil, err
			}
		} else if inner, err := unbase64(data); err == nil && len(inner) > 0 {
			data = inner
		} else {
			break
		}
	}
	return data, nil
}

func isGzip(data []byte) bool { return bytes.HasPrefix(data, []byte{0x1f, 0x8b}) }

func gunzip(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err == nil {
		data, err = readAll(r, maxSize)
	}
	if err != nil {
		return nil, fmt.Errorf("decompress: %w", err)
	}
	return data, nil
}

func unbase64(data []byte) ([]byte, error) {
	return base64.StdEncoding.AppendDecode(nil, bytes.Join(bytes.Fields(data), nil))
}

// decodeAs decodes data by cloud-init's name of an encoding.
func decodeAs(encoding string, data []byte) (_ []byte, err error) {
	switch strings.ToLower(strings.TrimSpace(encoding)) {
	case "", "text/plain":
		return data, nil
	case "b64", "base64":
		return unbase64(data)
	case "gz", "gzip":
		return gunzip(data)
	case "gz+b64", "gz+base64", "gzip+b64", "gzip+base64":
		if data, err = unbase64(data); err != nil {
			return nil, err
		}
		return gunzip(data)
	}
	return nil, fmt.Errorf("the encoding %.40q is unknown; expected base64, gzip or gzip+base64", encoding)
}

type writtenFile struct {
	Path, Content, Encoding string
	Append                  bool
	Source                  struct{ URI string }
}

// addCloudConfig takes the host name and the files of a cloud-config. If all its keys are those of a node
// file, the document itself is the node file.
func (s *Seed) addCloudConfig(text []byte) error {
	var doc struct {
		Hostname, FQDN string
		WriteFiles     []writtenFile        `yaml:"write_files"`
		Rest           map[string]yaml.Node `yaml:",inline"`
	}
	if err := decodeYAML(text, &doc); err != nil {
		return err
	}
	s.offerHostname(doc.Hostname, doc.FQDN)
	if err := s.addWrittenFiles(doc.WriteFiles); err != nil {
		return err
	}
	foreign := slices.DeleteFunc(slices.Sorted(maps.Keys(doc.Rest)), isNodeFileKey)
	_, swarm := doc.Rest["swarm"]
	_, admin := doc.Rest["admin"]
	onlyOurKeys := len(foreign) == 0 && doc.FQDN == "" && doc.WriteFiles == nil
	switch {
	case onlyOurKeys && len(doc.Rest) > 0:
		s.offerNodeFile(text)
	case swarm || admin:
		// The user meant these keys for the node, and must learn that they are not used.
		return fmt.Errorf("%w %q; %w", errMixed, foreign, errForeign)
	}
	return nil
}

func isNodeFileKey(key string) bool {
	_, err := config.Parse(fmt.Appendf(nil, "%q:", key), "")
	return err == nil || !strings.Contains(err.Error(), "unknown key")
}

// addWrittenFiles takes /etc/swarm.yaml and the files below /etc/skep: all, or none.
func (s *Seed) addWrittenFiles(all []writtenFile) error {
	const nodeFile, beside = "/etc/swarm.yaml", "/etc/skep/"
	files := map[string][]byte{}
	size := 0
	for _, f := range all {
		name := path.Clean("/" + f.Path)
		if name != nodeFile && !strings.HasPrefix(name, beside) {
			continue
		}
		content, err := decodeAs(f.Encoding, []byte(f.Content))
		size += len(content)
		switch {
		case err != nil:
			return fmt.Errorf("write_files: %q: %w", name, err)
		case f.Source.URI != "":
			return fmt.Errorf("write_files: %q: source is not supported; use content instead", name)
		case size > maxSize:
			return fmt.Errorf("write_files: the files total more than %d bytes", maxSize)
		case f.Append:
			content = append(files[name], content...)
		}
		files[name] = content
	}
	s.offerNodeFile(files[nodeFile])
	delete(files, nodeFile)
	for name, content := range files {
		s.offerFile(strings.TrimPrefix(name, beside), content)
	}
	return nil
}
