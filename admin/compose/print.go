package compose

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"unicode"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
	"gopkg.in/yaml.v3"
)

// Print returns config as a stack file. Dollar signs are escaped, so Docker's loader reads the same config back
// whichever variables are set.
func Print(config *types.Config) ([]byte, error) {
	root, err := nodeOf(config)
	if err != nil {
		return nil, err
	}
	prepare(root, nil)
	return emit(root)
}

// prepare doubles the dollar signs in values, so that they are not taken for variables again. It adds
// the ulimits of 0, which docker's types leave out and its loader requires.
func prepare(n *yaml.Node, at keyPath) {
	n.Value = strings.ReplaceAll(n.Value, "$", "$$")
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			prepare(child, at)
		} else if i%2 == 1 {
			prepare(child, at.to(n.Content[i-1].Value))
		}
	}
	if n.Kind != yaml.MappingNode || len(at) != 4 || at[0] != "services" || at[2] != "ulimits" {
		return
	}
	for _, key := range []string{"soft", "hard"} {
		if !slices.ContainsFunc(n.Content, func(c *yaml.Node) bool { return c.Value == key }) {
			n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: key}, &yaml.Node{Kind: yaml.ScalarNode, Value: "0"})
		}
	}
}

func encode(v any) ([]byte, error) {
	root, err := nodeOf(v)
	if err != nil {
		return nil, err
	}
	return emit(root)
}

// nodeOf converts a value to a YAML node. The YAML library corrupts a multi-line string that starts with white space if
// it writes it as a block. In flow style it quotes every such string, so we encode in flow style, and then switch back
// to block style where that is safe.
func nodeOf(v any) (*yaml.Node, error) {
	var root yaml.Node
	err := root.Encode(struct {
		Value any `yaml:"value,flow"`
	}{v})
	if err != nil {
		return nil, err
	}
	unflow(root.Content[1])
	return root.Content[1], nil
}

// unflow removes the brackets and quotes that only the flow style needs.
func unflow(n *yaml.Node) {
	safeBlock := strings.Contains(n.Value, "\n") && strings.TrimLeftFunc(n.Value, unicode.IsSpace) == n.Value
	n.Style &^= yaml.FlowStyle | yaml.SingleQuotedStyle
	if safeBlock {
		n.Style = 0
	}
	for _, child := range n.Content {
		unflow(child)
	}
}

func emit(v *yaml.Node) ([]byte, error) {
	var b bytes.Buffer
	e := yaml.NewEncoder(&b)
	e.SetIndent(2) // with more, an indented text of several lines in a list is not read back
	err := errors.Join(e.Encode(v), e.Close())
	return b.Bytes(), err
}

// Merged returns the files as one, with their variables, and without any translation.
func Merged(o Options) ([]byte, error) {
	if !o.isProject() {
		if config, err := mergedByDocker(o); err == nil {
			return encode(config)
		}
	}
	r := newReader(o, true)
	r.documents.verbatim = true
	d, err := r.model()
	if err != nil {
		return nil, err
	}
	return encode(d.tree)
}

// mergedByDocker lets docker's loader read the env files, so it is only for the command line.
func mergedByDocker(o Options) (config *types.Config, err error) {
	details := types.ConfigDetails{WorkingDir: o.Dir, Environment: o.Variables}
	for _, source := range o.Files {
		d, err := parser{budget: &budget{}, file: source.Name, goDates: true}.parse(source.Text)
		if err != nil {
			return nil, err
		}
		details.ConfigFiles = append(details.ConfigFiles, types.ConfigFile{Filename: source.Name, Config: d.tree})
	}
	err = catchPanic(func() (err error) {
		config, err = loader.Load(details, func(o *loader.Options) { o.SkipInterpolation = true })
		return err
	})
	return config, err
}
