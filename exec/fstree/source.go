package fstree

// Source is a tree that can be copied: a [Dir], or something that shows a tree as it was earlier.
type Source interface {
	// List begins a walk. next returns the entries in the order of [Compare], and then io.EOF.
	List() (next func() (*Entry, error))
	// Open opens a listed entry, and returns it with what [Node.Describe] adds.
	Open(listed *Entry) (*Entry, Content, error)
}

// Content is an open file of a [Source]. Its methods are those of a [Node].
type Content interface {
	Read(buf []byte, offset int64) ([]byte, error)
	SpansOf(buf []byte, parts Ranges, visit func(Span) error) error
	Close()
}

// Dir is a directory as a [Source].
type Dir struct{ walked, opened *Root }

// OpenDir opens a directory, as [OpenRoot] does.
func OpenDir(path string) (*Dir, error) {
	walked, err := OpenRoot(path)
	if err != nil {
		return nil, err
	}
	opened, err := OpenRoot(path)
	if err != nil {
		walked.Close()
		return nil, err
	}
	return &Dir{walked, opened}, nil
}

// List implements [Source].
func (d *Dir) List() func() (*Entry, error) { return d.walked.Walk().Next }

// Open implements [Source].
func (d *Dir) Open(listed *Entry) (*Entry, Content, error) {
	node, err := d.opened.Open(listed.Path)
	if err != nil {
		return nil, nil, err
	}
	if err = node.Describe(); err != nil {
		node.Close()
		return nil, nil, err
	}
	return node.Entry, node, nil
}

// Close closes the directory.
func (d *Dir) Close() {
	d.walked.Close()
	d.opened.Close()
}
