package logconfig

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

var errSize = errors.New("want a size like 10m")

func boolean(to *bool) option {
	return func(v string) error {
		b, err := strconv.ParseBool(v)
		if err != nil {
			return errors.New("want true or false")
		}
		*to = b
		return nil
	}
}

func number(to *int, least, most int) option {
	return func(v string) error {
		n, err := strconv.Atoi(v)
		if err != nil || n < least {
			return fmt.Errorf("want a number that is not less than %d", least)
		}
		if n > most {
			return fmt.Errorf("want %d at most", most)
		}
		*to = n
		return nil
	}
}

func duration(to *time.Duration) option {
	return func(v string) error {
		d, err := time.ParseDuration(v)
		if err != nil || d < 0 {
			return errors.New("want a duration like 5s")
		}
		*to = d
		return nil
	}
}

// oneOf also takes the empty value, which means the default.
func oneOf(to *string, values ...string) option {
	return func(v string) error {
		if v != "" && !slices.Contains(values, v) {
			return fmt.Errorf("want one of %s", strings.Join(values, ", "))
		}
		*to = v
		return nil
	}
}

func file(to *string) option {
	return func(v string) error {
		if !path.IsAbs(v) {
			return errors.New("want an absolute path on the node")
		}
		*to = v
		return nil
	}
}

// address reads "scheme://host[:port]" or "unix:///path".
func address(r *Receiver, defaultPort string, schemes ...string) option {
	return func(v string) error {
		if v == "" {
			return nil
		}
		u, err := url.Parse(v)
		if err != nil || !slices.Contains(schemes, u.Scheme) || u.Opaque != "" {
			return fmt.Errorf("want an address that begins with %s://", strings.Join(schemes, ":// or "))
		}
		r.Network = u.Scheme
		if strings.HasPrefix(u.Scheme, "unix") {
			return file(&r.Address)(u.Host + u.Path)
		}
		if r.TLS = strings.HasSuffix(u.Scheme, "tls"); r.TLS {
			r.Network = "tcp"
		}
		port := cmp.Or(u.Port(), defaultPort)
		if number(new(int), 1, 65535)(port) != nil || strings.Trim(u.Path, "/") != "" || u.Host == "" || u.User != nil || u.RawQuery != "" {
			return fmt.Errorf("want %s://HOST:PORT", u.Scheme)
		}
		r.Address = net.JoinHostPort(cmp.Or(u.Hostname(), "127.0.0.1"), port)
		return nil
	}
}
