package modules

// LoadFrom is [Load] with the modules of the given directory.
func LoadFrom(dir string, names ...string) error {
	return (&Batch{dir: dir}).Load(names...)
}
