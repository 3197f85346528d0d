package buildcontext

// IDs returns the sections that a node has after it got the context.
func (c *Context) IDs() (ids []string) {
	for _, s := range c.sections {
		ids = append(ids, s.id)
	}
	return ids
}
