package fstree

// Source is a tree that can be copied, such as one that shows a tree as it was earlier.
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
