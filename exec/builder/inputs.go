package builder

import (
	"context"
	"io"

	"skep/exec/buildspec"
	"skep/exec/images"
	"skep/exec/rootfs"
)

// maxAddress is the largest size of an input that is the name of an image or a URL.
const maxAddress = 8 << 10

// namedContext stands for a stage or an image of the Dockerfile. It has one of its fields.
type namedContext struct {
	files *files
	image string
	// result is the ID of the image of another session.
	result string
}

// namedContexts are by [buildspec.ContextName].
type namedContexts map[string]namedContext

func (all namedContexts) find(name string) (namedContext, bool) {
	name, _ = buildspec.ContextName(name) // then it is compared as it is
	c, ok := all[name]
	return c, ok
}

// newName returns the key for a further context.
func (all namedContexts) newName(given string) (string, error) {
	name, err := buildspec.ContextName(given)
	if err != nil {
		return "", invalid("invalid name of a build context %q: %w", given, err)
	}
	if _, twice := all[name]; twice {
		return "", invalid("the build context %s is specified twice", name)
	}
	return name, nil
}

// addSessionContexts adds the contexts that the client of a session keeps until they are used.
func (j *job) addSessionContexts() error {
	s := j.req.Session
	if s == nil {
		return nil
	}
	if s.Context != "" {
		j.context.close()
		j.context = clientFolder(s.Context)
	}
	kept := map[string]namedContext{}
	for given, folder := range s.Folders {
		kept[given] = namedContext{files: clientFolder(folder)}
	}
	for given, id := range s.Results {
		kept[given] = namedContext{result: id}
	}
	for given, c := range kept {
		name, err := j.contexts.newName(given)
		if err != nil {
			return err
		}
		j.contexts[name] = c
	}
	return nil
}

// readInputs unpacks the contexts, and reads the secrets into memory.
func (j *job) readInputs(ctx context.Context) error {
	if j.req.Inputs == nil {
		return j.unpackContext(ctx, j.req.Context)
	}
	for in, err := range j.req.Inputs {
		if err != nil {
			return err
		}
		switch in.Kind {
		case buildspec.MainContext:
			err = j.unpackContext(ctx, in.Data)
		case buildspec.ContextUpdate:
			err = j.updateContext(ctx, in)
		case buildspec.Secret:
			j.secrets[in.Name], err = readInput(in, buildspec.MaxSecret)
		case buildspec.FilesContext, buildspec.ImageContext, buildspec.URLContext:
			err = j.addContext(ctx, in)
		default:
			err = invalid("unknown kind of build input %.40q: the client is newer than the node; update Skep on the node", in.Kind)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func readInput(in buildspec.Input, limit int64) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(in.Data, limit+1))
	if int64(len(data)) > limit {
		return nil, invalid("%s %s is larger than %d bytes", in.Kind, in.Name, limit)
	}
	return data, err
}

func (j *job) addContext(ctx context.Context, in buildspec.Input) error {
	name, err := j.contexts.newName(in.Name)
	if err != nil {
		return err
	}
	if in.Kind == buildspec.FilesContext {
		return j.addFiles(name, func(to rootfs.Sink) error { return rootfs.ReadTar(ctx, in.Data, to) })
	}
	address, err := readInput(in, maxAddress)
	if err != nil {
		return err
	}
	if in.Kind == buildspec.ImageContext {
		j.contexts[name] = namedContext{image: string(address)}
		return nil
	}
	remote, err := j.download(ctx, string(address), "")
	if err != nil {
		return err
	}
	return j.addFiles(name, remote.renamed("context").unpacked(ctx).read)
}

// addFiles adds a named context of files, which belong to root.
func (j *job) addFiles(name string, fill func(rootfs.Sink) error) error {
	_, root, err := j.newRoot()
	if err != nil {
		return err
	}
	j.contexts[name] = namedContext{files: &files{root: root}}
	return root.Write("/", j.writing(rootfs.WriteOptions{Owner: &rootfs.Owner{}}), fill)
}

// openBase returns the image that a name means in FROM or --from, if it is no stage's.
func (j *job) openBase(ctx context.Context, name string) (*images.Draft, error) {
	c, named := j.contexts.find(name)
	switch {
	case !named:
		return j.openImage(ctx, name)
	case c.result != "":
		return j.results.open(c.result, j.work)
	case c.files == nil:
		return j.openImage(ctx, c.image)
	}
	from, err := j.open(ctx, c.files, []string{"."})
	if err != nil {
		return nil, err
	}
	tree := source{tree: true, read: func(to rootfs.Sink) error { return from.Read(ctx, "/", ".", nil, to) }}
	sum, err := fingerprint(tree)
	if err != nil {
		return nil, err
	}
	s := &stage{job: j, settings: settings{image: scratch()}, noCache: j.req.NoCache}
	err = s.changeFiles(ctx, "FROM "+name+sum, func(root *rootfs.Root) error {
		return root.Write("/", j.writing(rootfs.WriteOptions{}), tree.read)
	})
	return s.image, err
}
