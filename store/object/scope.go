package object

import (
	"fmt"
	"strings"
	"text/template"
	"text/template/parse"
)

// maxExpanded limits the result of a template, to the maximum size of a config.
const maxExpanded = 1000 * 1024

// Scope is the data of templates in a service spec: {{.Service.Name}},
// {{.Node.Hostname}}, {{.Task.Slot}} and so on.
type Scope struct {
	Service struct {
		ID, Name string
		Labels   map[string]string
	}
	Node struct {
		ID, Hostname string
		Platform     struct{ Architecture, OS string }
	}
	Task struct {
		ID, Name, Slot string
	}
}

// NewScope returns the scope of a task of a revision on a node.
func NewScope(t *Task, r *Revision, n NodeInfo) Scope {
	var s Scope
	s.Service.ID = t.ServiceID
	s.Service.Name = r.Service.Name
	s.Service.Labels = r.Service.Labels
	s.Node.ID = n.ID
	s.Node.Hostname = n.Hostname
	s.Node.Platform.Architecture = n.Platform.Architecture
	s.Node.Platform.OS = n.Platform.OS
	s.Task.ID = t.ID
	s.Task.Slot = t.SlotName()
	s.Task.Name = strings.Join([]string{s.Service.Name, s.Task.Slot, t.ID}, ".")
	return s
}

// Expand executes text as a template over the scope; more adds functions.
func (s Scope) Expand(text string, more template.FuncMap) (string, error) {
	if !strings.Contains(text, "{{") {
		return text, nil
	}
	t, err := parseTemplate(text, more)
	if err != nil {
		return "", err
	}
	return s.execute(t)
}

// ExpandFields does the same as Expand, but is safe for managers, which execute
// the templates of all users. It refuses whatever could take long or need much
// memory, such as loops and functions whose result is longer than their
// arguments.
func (s Scope) ExpandFields(text string) (string, error) {
	if !strings.Contains(text, "{{") {
		return text, nil
	}
	t, err := parseTemplate(text, nil)
	if err != nil {
		return "", err
	}
	if err := bounded(t.Root); err != nil {
		return "", fmt.Errorf("template %q does more than name fields: %w", text, err)
	}
	return s.execute(t)
}

func (s Scope) execute(t *template.Template) (string, error) {
	var out limited
	if err := t.Execute(&out, s); err != nil {
		return "", err
	}
	return out.String(), nil
}

func parseTemplate(text string, more template.FuncMap) (*template.Template, error) {
	return template.New("expansion").Option("missingkey=error").
		Funcs(template.FuncMap{"join": strings.Join}).Funcs(more).Parse(text)
}

// short are the functions whose result is never longer than their arguments.
var short = map[string]bool{
	"index": true, "slice": true, "len": true, "and": true, "or": true, "not": true,
	"eq": true, "ne": true, "lt": true, "le": true, "gt": true, "ge": true,
}

// bounded refuses parts of a template that repeat or enlarge their input.
func bounded(n parse.Node) error {
	switch n := n.(type) {
	case *parse.ListNode:
		if n == nil { // no else
			return nil
		}
		return boundedAll(n.Nodes)
	case *parse.ActionNode:
		return bounded(n.Pipe)
	case *parse.IfNode:
		return boundedAll([]parse.Node{n.Pipe, n.List, n.ElseList})
	case *parse.PipeNode:
		for _, c := range n.Cmds {
			if err := boundedAll(c.Args); err != nil {
				return err
			}
		}
		return nil
	case *parse.IdentifierNode:
		if !short[n.Ident] {
			return fmt.Errorf("function %q", n.Ident)
		}
		return nil
	case *parse.TextNode, *parse.FieldNode, *parse.StringNode, *parse.NumberNode, *parse.BoolNode, *parse.CommentNode:
		return nil
	}
	return fmt.Errorf("%q", n)
}

func boundedAll(nodes []parse.Node) error {
	for _, n := range nodes {
		if err := bounded(n); err != nil {
			return err
		}
	}
	return nil
}

// limited is a string builder that does not grow beyond maxExpanded.
type limited struct{ strings.Builder }

func (l *limited) Write(p []byte) (int, error) {
	if l.Len()+len(p) > maxExpanded {
		return 0, fmt.Errorf("template output exceeds %d bytes", maxExpanded)
	}
	return l.Builder.Write(p)
}
