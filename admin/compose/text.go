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
	if err := config.CheckText(name, text); err != nil {
		return nil, 0, errors.New(err.Error()) // a *config.Error is a node file's
	}
	text = withoutDecoration(text)
	if root, next, err = firstDocument(text); err != nil {
		return nil, 0, explain(name, text, err)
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

// withoutDecoration blanks the lines that have no meaning but that the parser rejects: Markdown fences, the %YAML
// directive, and blank lines or comments that start with a tab.
func withoutDecoration(text []byte) []byte {
	var out bytes.Buffer
	for line := range bytes.Lines(text) {
		rest := bytes.TrimSpace(line)
		blank := line[0] == '\t' && (len(rest) == 0 || rest[0] == '#')
		if blank || bytes.HasPrefix(line, []byte("```")) || bytes.HasPrefix(line, []byte("%YAML 1.")) {
			line = []byte("\n")
		}
		out.Write(line)
	}
	return out.Bytes()
}

// explain adds the file to an error of the parser, and names a tab or a no-break space if that is the cause.
func explain(name string, text []byte, err error) error {
	at, cause := place{file: name, line: 1}, err.Error()
	if m := regexp.MustCompile(`^yaml: line (\d+): (.*)`).FindStringSubmatch(cause); m != nil {
		at.line, _ = strconv.Atoi(m[1]) // it has only digits
		cause = m[2]
	}
	number := 0
	for line := range bytes.Lines(text) {
		indent := line[:len(line)-len(bytes.TrimLeft(line, " \t"))]
		number++
		if (number == at.line || number == at.line+1) && bytes.Contains(indent, []byte("\t")) {
			return fmt.Errorf("%s: the line is indented with a tab; YAML allows only spaces", place{file: name, line: number})
		}
		if (number == at.line || number == at.line-1) && bytes.Contains(line, []byte("\u00a0")) {
			return fmt.Errorf("%s: the line has a no-break space; type a plain one instead", place{file: name, line: number})
		}
	}
	if cause == "did not find expected key" { // the parser names where the mapping begins
		cause += ": this line or a later one is not indented like the other keys of its section"
	}
	return fmt.Errorf("%s: %s", at, cause)
}
