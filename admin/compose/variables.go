package compose

import (
	"errors"
	"path/filepath"
	"strings"

	"github.com/compose-spec/compose-go/v2/template"
	stacktemplate "github.com/docker/cli/cli/compose/template"

	"skep/store/warning"
)

// read parses a file, and replaces its variables.
func (r *documents) read(source Source, variables map[string]string) (document, error) {
	d, err := parser{budget: r.budget, file: source.Name, goDates: !r.isProject}.parse(source.Text)
	if err != nil {
		return d, err
	}
	if d.next > 0 {
		note := place{file: source.Name, line: d.next}.String() + ": a second YAML document is not read: put it in a file of its own"
		if r.isProject {
			return d, errors.New(note)
		}
		r.report.warnings = append(r.report.warnings, warning.Once(warning.SecondDocument, filepath.Base(source.Name), "%s", note))
	}
	if !r.verbatim {
		in := interpolator{report: r.report, budget: r.budget, uses: r.uses, isProject: r.isProject, file: d.places, variables: variables}
		_, err = in.value(d.tree, nil)
	}
	return d, err
}

// variableUses has the variables that the files refer to.
type variableUses struct {
	set map[string]Variable
	// unset has those without a value, and whether that has been reported.
	unset map[string]bool
	// emptied has those that are not set, and have no default either.
	emptied map[serviceVariable]bool
}

// interpolator replaces the variables of one file.
type interpolator struct {
	report    *report
	budget    *budget
	uses      variableUses
	isProject bool
	file      *place
	variables map[string]string
}

func (in interpolator) value(v any, at keyPath) (_ any, err error) {
	switch v := v.(type) {
	case string:
		return in.text(v, at)
	case []any:
		for i := range v {
			if v[i], err = in.value(v[i], append(at, itemKey(v[i]))); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for _, key := range sortedKeys(v) {
			if v[key], err = in.value(v[key], append(at, key)); err != nil {
				return nil, err
			}
		}
	}
	return v, nil
}

func (in interpolator) text(s string, at keyPath) (out string, err error) {
	if !strings.Contains(s, "$") {
		return s, nil
	}
	lookup := func(name string) (string, bool) { return in.lookup(name, s, at) }
	if !in.isProject {
		out, err = stacktemplate.Substitute(s, lookup)
	} else if err = in.budget.spend(substitutionCost(s)); err == nil {
		out, err = template.SubstituteWithOptions(s, lookup, template.WithoutLogging)
	}
	if err != nil {
		return "", in.file.errorf(at, "%w", err)
	}
	return out, in.budget.spend(0)
}

// Variable is a variable that a project uses.
type Variable struct {
	Value string
	// Private is set if a build or a secret gets it. The specs of the services show the others anyway.
	Private bool
}

// use records a variable that is set. An empty one counts as unset, because a default would replace it.
func (in interpolator) use(name, value string, at keyPath) {
	if value == "" {
		in.uses.unset[name] = true
		return
	}
	inService := len(at) > 2 && at[0] == "services" && at[2] != "build"
	isOpen := inService || len(at) > 0 && (at[0] == "volumes" || at[0] == "networks" || at[0] == "name")
	was, isKnown := in.uses.set[name]
	in.uses.set[name] = Variable{Value: value, Private: !isOpen && (!isKnown || was.Private)}
}

// substitutionCost estimates the work of substituting the variables in s. compose-go reads the rest of a line again
// after each default, so the cost is quadratic.
func substitutionCost(s string) (n int) {
	for line := range strings.Lines(s) {
		n += strings.Count(line, "${") * len(line)
	}
	return n
}

// lookup returns a variable of the text s. It warns once of one that has neither a value nor a default.
func (in interpolator) lookup(name, s string, at keyPath) (string, bool) {
	value, ok := in.variables[name]
	if in.budget.spend(len(value)) != nil {
		return "", true
	}
	if ok {
		in.use(name, value, at)
		return value, true
	}
	in.budget.bytes += len(s)
	in.noteEmptied(name, s, at)
	reported := in.uses.unset[name]
	in.uses.unset[name] = reported // adds the name to the map, without marking it as reported
	for _, operator := range []string{":", "-", "+", "?"} {
		if strings.Contains(s, "${"+name+operator) {
			return "", false
		}
	}
	in.uses.unset[name] = true
	if !reported {
		in.report.warnings = append(in.report.warnings, warning.Once(warning.VariableUnset, name, "%s: variable %s is not set, so it is empty", in.file.find(at), name))
	}
	return "", true // or compose-go would log it too
}
