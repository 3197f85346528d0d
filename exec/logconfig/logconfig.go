// Package logconfig reads a container's log driver and its options. Managers use it to validate services and nodes use
// it to validate containers, so both reject the same options. It opens no file and no connection.
package logconfig

import (
	"cmp"
	"compress/flate"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"skep/store/errkind"
)

// The log drivers.
const (
	None     = "none"
	JSONFile = "json-file"
	Local    = "local"
	Syslog   = "syslog"
	Journald = "journald"
	GELF     = "gelf"
	Fluentd  = "fluentd"
)

// Drivers returns the names of all drivers that keep or send a log.
func Drivers() []string { return []string{Fluentd, GELF, Journald, JSONFile, Local, Syslog} }

// ErrUnreadable is the error of a request for a log that is [Config.Unreadable].
var ErrUnreadable = errkind.Errorf(errdefs.ErrNotImplemented, "configured logging driver does not support reading")

// Config is a driver with its options and their defaults.
type Config struct {
	Driver string
	// MaxSize (0 for no limit) and MaxFiles bound the files on the node. With a driver that
	// sends, they are its buffer. Compress is for all but the newest.
	MaxSize  int64
	MaxFiles int
	Compress bool
	// Unreadable says that the API does not serve the files.
	Unreadable bool
	// Blocking says that the container waits, so that no line is deleted before it is sent.
	Blocking bool
	// Warnings name options that Docker takes and that can have no effect here.
	Warnings []string

	Receiver Receiver
	// Facility and Format are syslog's.
	Facility int
	Format   string
	// Compression and Level are GELF's.
	Compression string
	Level       int
	// Ack and SubSecond are Fluentd's.
	Ack, SubSecond bool

	// buffer is how many bytes the files must hold.
	buffer int64
}

// Receiver is where a driver sends lines to.
type Receiver struct {
	// Network is tcp, udp, unix or unixgram.
	Network, Address string
	TLS, SkipVerify  bool
	// CA, Cert and Key are files of the node.
	CA, Cert, Key string
	// Async lets a container start while there is no connection.
	Async bool
	// Retries is how often a line is sent again before it is dropped; negative means for ever.
	Retries   int
	RetryWait time.Duration
	// Reconnect is the age at which a connection is replaced. It and the timeouts may be 0.
	Reconnect, WriteTimeout, ReadTimeout time.Duration
}

// Sends reports whether lines go to a receiver.
func (c *Config) Sends() bool {
	return slices.Contains([]string{Syslog, Journald, GELF, Fluentd}, c.Driver)
}

// Parse reads a driver's options. With an error it still returns a Config, without the wrong
// options: a stored container that has them must start.
func Parse(driver string, options map[string]string) (*Config, error) {
	// Unlike Docker's json-file the size has a default, so that no log fills the node's disk.
	c := &Config{
		Driver: cmp.Or(driver, JSONFile), MaxSize: 20 << 20, MaxFiles: 5, Compress: driver == Local,
		Receiver: Receiver{Retries: -1, RetryWait: time.Second}, Level: flate.BestSpeed,
	}
	if err := c.read(options); err != nil {
		return c, errkind.Errorf(errdefs.ErrInvalidArgument, "%w", err)
	}
	return c, nil
}

func (c *Config) read(options map[string]string) error {
	keys := slices.Sorted(maps.Keys(options))
	if c.Driver == None {
		c.Unreadable = true
		if len(keys) > 0 {
			c.Warnings = []string{"The log driver 'none' keeps no log. These options were ignored: " + strings.Join(keys, ", ") + "."}
		}
		return nil
	}
	if !slices.Contains(Drivers(), c.Driver) {
		return fmt.Errorf("logger: no log driver named '%s' is registered", c.Driver)
	}
	if size := options["max-size"]; c.Driver == JSONFile && size != "" && size != "-1" {
		c.MaxFiles = 1
	}
	var errs []error
	known := c.options()
	for _, key := range keys {
		if known[key] == nil {
			errs = append(errs, fmt.Errorf("unknown log opt '%s' for %s log driver: the supported options are %s", key, c.Driver, strings.Join(slices.Sorted(maps.Keys(known)), ", ")))
		} else if err := known[key](options[key]); err != nil {
			errs = append(errs, fmt.Errorf("invalid log opt %s: %q: %w", key, options[key], err))
		}
	}
	c.fitBuffer()
	return cmp.Or(errors.Join(errs...), c.checkTogether(keys))
}

// fitBuffer makes the files large enough. Right after a rotation the newest is empty.
func (c *Config) fitBuffer() {
	switch {
	case !c.Sends():
		c.Blocking = false
		if c.buffer > 0 {
			c.Warnings = []string{"max-buffer-size was ignored: the log driver " + c.Driver + " writes each line to its file immediately."}
		}
	case c.buffer > 0 && c.MaxSize > 0:
		c.MaxFiles = max(c.MaxFiles, 2)
		c.MaxSize = max(c.MaxSize, c.buffer/int64(c.MaxFiles-1))
	}
}

// checkTogether rejects options that have no effect with the others.
func (c *Config) checkTogether(keys []string) error {
	r := &c.Receiver
	if c.Driver == GELF && r.Address == "" {
		return errors.New("gelf-address is a required parameter")
	}
	for _, need := range []struct {
		prefix, what string
		met          bool
	}{
		{"syslog-tls-", "a syslog-address with tcp+tls://", r.TLS},
		{"syslog-tls-cert", "syslog-tls-key", r.Key != ""},
		{"syslog-tls-key", "syslog-tls-cert", r.Cert != ""},
		{"gelf-compression-", "a gelf-address with udp://", r.Network == "udp"},
		{"gelf-tcp-", "a gelf-address with tcp://", r.Network == "tcp"},
		{"fluentd-read-timeout", "fluentd-request-ack=true", c.Ack},
	} {
		for _, key := range keys {
			if strings.HasPrefix(key, need.prefix) && !need.met {
				return fmt.Errorf("log opt %s needs %s", key, need.what)
			}
		}
	}
	return nil
}

// ChoosesReceiver reports whether options make the node connect to an address of their choice.
func ChoosesReceiver(options map[string]string) bool {
	return options["syslog-address"]+options["gelf-address"]+options["fluentd-address"] != ""
}
