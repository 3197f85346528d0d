package compose

import (
	"cmp"
	"fmt"
	"path/filepath"
)

// extender resolves the key "extends" in the services of one file.
type extender struct {
	documents *documents
	// files are those that it has read.
	files map[string]document
}

// extend merges a service of a document into a copy of the service that it extends.
func (e extender) extend(d document, name string, s scope) error {
	services, at := section(d.tree["services"]), keyPath{"services", name, "extends"}
	service := section(services[name])
	ref := service["extends"]
	if ref == nil {
		return nil
	}
	s, err := s.enter(fmt.Sprintf("%s (%s)", name, d.places.find(at)))
	if err != nil {
		return d.places.errorf(at, "%w", err)
	}
	from, err := e.document(d, text(section(ref)["file"]), s)
	if err != nil {
		return d.places.errorf(at, "%w", err)
	}
	baseName := cmp.Or(text(ref), text(section(ref)["service"]))
	if section(section(from.tree["services"])[baseName]) == nil {
		return d.places.errorf(at, "there is no service %q", baseName)
	}
	if err = e.extend(from, baseName, s); err != nil {
		return err
	}
	delete(service, "extends")
	base := document{tree: section(e.documents.budget.clone(section(from.tree["services"])[baseName])), places: from.places.find(keyPath{"services", baseName})}
	merged, err := merge(e.documents.budget, base, document{tree: service, places: d.places.find(at[:2])}, keyPath{"services", "x"})
	services[name] = merged.tree
	return err
}

// document reads the named file, or returns own if name is empty.
func (e extender) document(own document, name string, s scope) (document, error) {
	if name == "" {
		return own, nil
	}
	if d, ok := e.files[name]; ok {
		return d, nil
	}
	source, err := e.documents.disk.open(name)
	if err != nil {
		return own, err
	}
	d, err := e.documents.read(source, s.variables)
	if err != nil {
		return own, err
	}
	e.documents.localize(d.tree, scope{dir: filepath.Dir(name), variables: s.variables})
	e.files[name] = d
	return d, nil
}
