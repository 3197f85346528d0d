package backend

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"

	"github.com/minio/minio-go/v7"

	"skep/store/backupspec"
)

// bucket is a repository below a prefix in S3.
type bucket struct {
	*s3Client
	name, prefix string
}

func openS3(target backupspec.Target, name string) (Backend, error) {
	client, err := newS3Client(target)
	if err != nil {
		return nil, err
	}
	return bucket{s3Client: client, name: target.Bucket, prefix: path.Join(target.Path, name) + "/"}, nil
}

// Save makes one plain request with signed checksums. Not every server knows uploads in signed
// chunks, and a bucket with object locks requires the MD5 sum.
func (b bucket) Save(ctx context.Context, name string, data []byte) error {
	weak := md5.Sum(data)
	strong := sha256.Sum256(data)
	return b.do(func(c *minio.Core) error {
		_, err := c.PutObject(ctx, b.name, b.prefix+name, bytes.NewReader(data), int64(len(data)),
			base64.StdEncoding.EncodeToString(weak[:]), hex.EncodeToString(strong[:]), minio.PutObjectOptions{DisableContentSha256: true})
		return err
	})
}

func (b bucket) Load(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	var opts minio.GetObjectOptions
	if err := opts.SetRange(offset, offset+length-1); err != nil {
		return nil, err
	}
	data := make([]byte, length)
	return data, b.do(func(c *minio.Core) error {
		body, info, header, err := c.GetObject(ctx, b.name, b.prefix+name, opts)
		if err != nil {
			return err
		}
		defer body.Close()
		wholeFile := header.Get("Content-Range") == "" && info.Size != length
		switch {
		case wholeFile && offset > 0:
			return errors.New("the server does not support range requests")
		case info.Size >= 0 && info.Size < length:
			return ErrShort
		}
		_, err = io.ReadFull(body, data)
		return err
	})
}

func (b bucket) List(ctx context.Context, dir string) ([]File, error) { return b.list(ctx, dir+"/") }

func (b bucket) list(ctx context.Context, start string) (found []File, err error) {
	opts := minio.ListObjectsOptions{Prefix: b.prefix + start, Recursive: true, FetchOwner: new(false)}
	err = b.do(func(c *minio.Core) error {
		found = nil
		for object := range c.ListObjectsIter(ctx, b.name, opts) {
			if object.Err != nil {
				return object.Err
			}
			if name, ok := strings.CutPrefix(object.Key, b.prefix); ok && !strings.HasSuffix(name, "/") {
				found = append(found, File{Path: name, Size: object.Size})
			}
		}
		return context.Cause(ctx) // The library ends a cancelled listing as if it were complete.
	})
	return found, err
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
	return b.do(func(c *minio.Core) error {
		return c.RemoveObject(ctx, b.name, b.prefix+name, minio.RemoveObjectOptions{})
	})
}
