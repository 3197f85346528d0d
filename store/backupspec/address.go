package backupspec

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"path"
	"strconv"
	"strings"
)

var errAddress = errors.New("expected s3:https://HOST/BUCKET, sftp:USER@HOST:/PATH, sftp://USER@HOST:PORT//PATH, or the absolute path of a directory")

// setAddress reads the value of RESTIC_REPOSITORY. Its errors do not repeat the value, which may
// hold a password by mistake.
func (t *Target) setAddress(address string) error {
	scheme, rest, _ := strings.Cut(address, ":")
	switch {
	case strings.ContainsAny(address, "\n\x00"):
		return errAddress
	case strings.HasPrefix(address, "/"):
		t.Kind = Folder
		t.Path = path.Clean(address)
		return nil
	case scheme == "local" && strings.HasPrefix(rest, "/"):
		return t.setAddress(rest)
	case scheme == "s3":
		return t.setS3Address(rest)
	case scheme == "sftp":
		return t.setSFTPAddress(rest)
	}
	return errAddress
}

func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errAddress
	}
	if port, err := strconv.ParseUint(cmp.Or(u.Port(), "1"), 10, 16); err != nil || port == 0 {
		return nil, errors.New("the port is not a number from 1 to 65535")
	}
	if _, has := u.User.Password(); has {
		return nil, errors.New("the address contains a password, which belongs in a variable of its own")
	}
	return u, nil
}

func (t *Target) setS3Address(address string) error {
	if !strings.Contains(address, "://") {
		address = "https://" + strings.TrimPrefix(address, "//")
	}
	u, err := parseURL(address)
	if err != nil {
		return err
	}
	if u.User != nil || u.Scheme != "http" && u.Scheme != "https" {
		return errAddress
	}
	t.Kind = S3
	t.Host = u.Host
	t.PlainHTTP = u.Scheme == "http"
	t.Bucket, t.Path, _ = strings.Cut(path.Clean("/" + u.Path)[1:], "/")
	if t.Bucket == "" {
		return errors.New("the host or the bucket is missing: expected s3:https://HOST/BUCKET")
	}
	return nil
}

func (t *Target) setSFTPAddress(address string) error {
	dir := ""
	if !strings.HasPrefix(address, "//") {
		login, after, found := strings.Cut(address, ":")
		if !found || strings.Contains(after, "@") && !strings.Contains(login, "@") {
			return errAddress
		}
		address = "//" + login
		dir = after
	}
	u, err := parseURL(address)
	if err != nil {
		return err
	}
	t.Kind = SFTP
	t.Host = net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "22"))
	t.User = u.User.Username()
	t.Path = path.Clean(cmp.Or(dir, strings.TrimPrefix(u.Path, "/")))
	if t.User == "" {
		return errors.New("the user is missing: expected sftp:USER@HOST:/PATH")
	}
	if strings.HasPrefix(t.Path, "~") {
		return errors.New("SFTP does not expand ~: for a path in the user's home directory, omit the leading slash")
	}
	return nil
}
