package buildspec

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"mime/multipart"
	"net/textproto"
	"net/url"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"

	"skep/store/errkind"
)

// InputsVersion is the version of the builder in a request whose body is written by
// [WriteInputs]. Secrets are in the body because the audit log has the query. A server that does
// not know the version refuses the request.
const InputsVersion = "skep.1"

// Limits of a build's inputs.
const (
	MaxInputs = 100 // secrets and named contexts together
	MaxSecret = 500 << 10
)

// InputKind says what the data of an [Input] is.
type InputKind string

// The kinds of inputs. Their values are a format.
const (
	MainContext InputKind = "context" // a tar
	// ContextUpdate stands for the main context. Its name is that under which the node keeps it; see [Update].
	ContextUpdate InputKind = "update"
	Secret        InputKind = "secret"
	FilesContext  InputKind = "files" // a tar
	ImageContext  InputKind = "image" // the name of an image
	URLContext    InputKind = "url"   // the URL of a tar or of one file
)

// Input is a context or a secret of a build.
type Input struct {
	Kind InputKind
	// Name is the ID of a secret or the name of a context. The main context has none.
	Name string
	Data io.Reader
}

// ContextName returns the form in which names of contexts are compared. They may be those of
// images.
func ContextName(name string) (string, error) {
	named, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return name, err
	}
	return strings.TrimSuffix(reference.FamiliarString(named), ":latest"), nil
}

// WriteInputs writes inputs as a MIME multipart body.
func WriteInputs(w io.Writer, inputs []Input) error {
	parts := multipart.NewWriter(w)
	for _, in := range inputs {
		part, err := parts.CreatePart(textproto.MIMEHeader{"Kind": {string(in.Kind)}, "Name": {url.QueryEscape(in.Name)}})
		if err != nil {
			return err
		}
		if _, err = io.Copy(part, in.Data); err != nil {
			return err
		}
	}
	return parts.Close()
}

// ReadInputs yields what [WriteInputs] wrote. The data of an input is valid until the next one.
// The boundary is taken from the first line, because Docker's client sets the content type itself.
func ReadInputs(r io.Reader) iter.Seq2[Input, error] {
	return func(yield func(Input, error) bool) {
		buffered := bufio.NewReader(r)
		start, _ := buffered.Peek(74) // a boundary has at most 70 characters
		line, _, _ := strings.Cut(string(start), "\r\n")
		parts := multipart.NewReader(buffered, strings.TrimPrefix(line, "--"))
		for n := 0; ; n++ {
			in, err := nextInput(parts)
			if err == io.EOF { //nolint:errorlint // a wrapped EOF is a body that broke off
				return
			}
			if err == nil && n > MaxInputs {
				err = fmt.Errorf("more than %d secrets and named contexts", MaxInputs)
			}
			if err != nil {
				yield(Input{}, errkind.Errorf(errdefs.ErrInvalidArgument, "read the inputs of the build: %v", err))
				return
			}
			if !yield(in, nil) {
				return
			}
		}
	}
}

func nextInput(parts *multipart.Reader) (Input, error) {
	part, err := parts.NextRawPart()
	if err != nil {
		return Input{}, err
	}
	name, err := url.QueryUnescape(part.Header.Get("Name"))
	if err != nil || len(name) > 1024 {
		return Input{}, errors.New("a name is not URL-encoded, or longer than 1024 bytes")
	}
	return Input{InputKind(part.Header.Get("Kind")), name, part}, nil
}
