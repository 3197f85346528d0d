package compose

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"

	"gopkg.in/yaml.v3"

	"skep/admin/config"
	"skep/store/plaintext"
)

// decode returns the first YAML document of a file, and the line of a second one, or 0. It tolerates what editors and
// copying from a web page add to a file.
func decode(name string, text []byte) (root *yaml.Node, next int, err error) {
	text = plaintext.Normalize(text)
	if root, next, err = firstDocument(text); err == nil && root.Kind == yaml.MappingNode {
		return root, next, nil
	}
	if line := plaintext.InvalidLine(text); line > 0 {
		return nil, 0, fmt.Errorf("%s: the line is not UTF-8; save the file as UTF-8", place{file: name, line: line})
	}
	if root, next, err = firstDocument(config.Undecorated(text)); err != nil {
		return nil, 0, explain(name, err)
	}
	return root, next, nil
}

func firstDocument(text []byte) (root *yaml.Node, next int, err error) {
	var first, second yaml.Node
	d := yaml.NewDecoder(bytes.NewReader(text))
	if err = d.Decode(&first); errors.Is(err, io.EOF) {
		return &first, 0, nil
	}
	if err != nil {
		return nil, 0, err
	}
	if d.Decode(&second) == nil && second.Content[0].ShortTag() != "!!null" {
		next = second.Line
	}
	return first.Content[0], next, nil
}

// explain adds the file to an error of the parser.
func explain(name string, err error) error {
	m := regexp.MustCompile(`^yaml: line (\d+): (.*)`).FindStringSubmatch(err.Error())
	if m == nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	line, _ := strconv.Atoi(m[1]) // it has only digits
	cause := m[2]
	if cause == "did not find expected key" { // the parser names where the mapping begins
		cause += ": this line or a later one is not indented like the other keys of its section"
	}
	return fmt.Errorf("%s: %s", place{file: name, line: line}, cause)
}
