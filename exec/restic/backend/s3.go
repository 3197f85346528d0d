package backend

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"

	"skep/store/backupspec"
)

// bucket is a repository below a prefix in S3. It needs four requests of the protocol, for which
// a complete client would add 3 MB to the binary.
type bucket struct {
	*s3Client
	prefix string
}

func openS3(target backupspec.Target, name string) (Backend, error) {
	client, err := newS3Client(target)
	if err != nil {
		return nil, err
	}
	return bucket{client, path.Join(target.Path, name) + "/"}, nil
}

func (b bucket) Save(ctx context.Context, name string, data []byte) error {
	return b.do(ctx, s3Request{method: http.MethodPut, key: b.prefix + name, body: data})
}

func (b bucket) Load(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	data := make([]byte, length)
	read := func(resp *http.Response) error {
		if resp.StatusCode != http.StatusPartialContent && offset > 0 {
			return errors.New("the server ignores ranges")
		}
		if resp.ContentLength >= 0 && resp.ContentLength < length {
			return ErrShort
		}
		_, err := io.ReadFull(resp.Body, data)
		return err
	}
	span := fmt.Sprintf("bytes=%d-%d", offset, offset+length-1)
	return data, b.do(ctx, s3Request{method: http.MethodGet, key: b.prefix + name, span: span, read: read})
}

type listPage struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	IsTruncated           bool
	NextContinuationToken string
	Contents              []struct {
		Key  string
		Size int64
	}
}

func (b bucket) List(ctx context.Context, dir string) ([]File, error) { return b.list(ctx, dir+"/") }

func (b bucket) list(ctx context.Context, start string) ([]File, error) {
	var found []File
	query := url.Values{"list-type": {"2"}, "prefix": {b.prefix + start}}
	for {
		page, err := b.page(ctx, query)
		if err != nil {
			return nil, err
		}
		for _, object := range page.Contents {
			if name, ok := strings.CutPrefix(object.Key, b.prefix); ok && !strings.HasSuffix(name, "/") {
				found = append(found, File{Path: name, Size: object.Size})
			}
		}
		if !page.IsTruncated {
			return found, nil
		}
		if page.NextContinuationToken == "" {
			return nil, errors.New("the server does not continue its listing")
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
}

func (b bucket) page(ctx context.Context, query url.Values) (page listPage, err error) {
	err = b.do(ctx, s3Request{method: http.MethodGet, query: query, read: func(resp *http.Response) error {
		page = listPage{}
		if bad := xml.NewDecoder(io.LimitReader(resp.Body, 8<<20)).Decode(&page); bad != nil {
			return fmt.Errorf("the answer is not a listing of S3: %w", bad)
		}
		return nil
	}})
	return page, err
}

// Size lists, because the answer to HEAD does not tell a missing file from a missing bucket, or
// say why it is refused.
func (b bucket) Size(ctx context.Context, name string) (int64, error) {
	found, err := b.list(ctx, name)
	if err != nil {
		return 0, err
	}
	for _, file := range found {
		if file.Path == name {
			return file.Size, nil
		}
	}
	return 0, fs.ErrNotExist
}

func (b bucket) Remove(ctx context.Context, name string) error {
	return b.do(ctx, s3Request{method: http.MethodDelete, key: b.prefix + name})
}
