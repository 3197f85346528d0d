package logconfig

import (
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"
)

// option checks a value and stores it.
type option func(value string) error

// options sets the driver's defaults and returns its options by name.
func (c *Config) options() map[string]option {
	anything := func(string) error { return nil }
	expression := func(v string) error {
		_, err := regexp.Compile(v)
		return err
	}
	all := map[string]option{
		// Attributes and Tag use these.
		"labels": anything, "env": anything, "labels-regex": expression, "env-regex": expression, "tag": checkTag,

		"max-buffer-size": c.needBuffer,
		"mode": func(v string) error {
			c.Blocking = v == "blocking"
			return oneOf(new(string), "blocking", "non-blocking")(v)
		},
	}
	prefix := ""
	if c.Sends() {
		prefix = "cache-"
		all["cache-disabled"] = boolean(&c.Unreadable)
	}
	all[prefix+"max-size"] = c.setMaxSize
	all[prefix+"max-file"] = number(&c.MaxFiles, 1, math.MaxInt32)
	all[prefix+"compress"] = boolean(&c.Compress)
	switch c.Driver {
	case Journald:
		c.Receiver.Network, c.Receiver.Address = "unixgram", "/run/systemd/journal/socket"
	case Syslog:
		maps.Copy(all, c.syslogOptions())
	case GELF:
		maps.Copy(all, c.gelfOptions())
	case Fluentd:
		maps.Copy(all, c.fluentdOptions())
	}
	return all
}

func (c *Config) setMaxSize(v string) error {
	if v == "-1" {
		c.MaxSize = 0
		return nil
	}
	n, err := units.FromHumanSize(v)
	if err != nil || n <= 0 {
		return errSize
	}
	c.MaxSize = n
	return nil
}

func (c *Config) needBuffer(v string) error {
	n, err := units.RAMInBytes(v)
	if err != nil {
		return errSize
	}
	c.buffer = max(c.buffer, n)
	return nil
}

// facilities are syslog's, in the order of their numbers.
const facilities = "kern user mail daemon auth syslog lpr news uucp cron authpriv ftp 12 13 14 15 local0 local1 local2 local3 local4 local5 local6 local7"

func (c *Config) syslogOptions() map[string]option {
	r, names := &c.Receiver, strings.Fields(facilities)
	r.Network, r.Address, c.Facility = "unix", "/dev/log", slices.Index(names, "daemon")
	return map[string]option{
		"syslog-address": address(r, "514", "udp", "tcp", "tcp+tls", "unix", "unixgram"),
		"syslog-format":  oneOf(&c.Format, "rfc3164", "rfc5424", "rfc5424micro"),
		"syslog-facility": func(v string) error {
			if v == "" || number(&c.Facility, 0, len(names)-1)(v) == nil {
				return nil
			}
			c.Facility = slices.Index(names, v)
			return oneOf(new(string), names...)(v)
		},
		"syslog-tls-ca-cert": file(&r.CA), "syslog-tls-cert": file(&r.Cert), "syslog-tls-key": file(&r.Key),
		"syslog-tls-skip-verify": boolean(&r.SkipVerify),
	}
}

func (c *Config) gelfOptions() map[string]option {
	r := &c.Receiver
	return map[string]option{
		"gelf-address":           address(r, "12201", "udp", "tcp"),
		"gelf-compression-type":  oneOf(&c.Compression, "gzip", "zlib", "none"),
		"gelf-compression-level": number(&c.Level, -1, 9),
		"gelf-tcp-max-reconnect": number(&r.Retries, 0, math.MaxInt32),
		"gelf-tcp-reconnect-delay": func(v string) error {
			seconds := 1
			err := number(&seconds, 0, math.MaxInt32)(v)
			r.RetryWait = time.Duration(seconds) * time.Second
			return err
		},
	}
}

func (c *Config) fluentdOptions() map[string]option {
	r := &c.Receiver
	r.Network, r.Address = "tcp", "127.0.0.1:24224"
	return map[string]option{
		"fluentd-address": func(v string) error {
			if v != "" && !strings.Contains(v, "://") {
				v = "tcp://" + v
			}
			return address(r, "24224", "tcp", "tls", "unix")(v)
		},
		"fluentd-async":                    boolean(&r.Async),
		"fluentd-async-connect":            boolean(&r.Async),
		"fluentd-async-reconnect-interval": duration(&r.Reconnect),
		"fluentd-buffer-limit":             c.needBuffer,
		"fluentd-max-retries":              number(&r.Retries, 0, math.MaxInt),
		"fluentd-retry-wait":               duration(&r.RetryWait),
		"fluentd-request-ack":              boolean(&c.Ack),
		"fluentd-sub-second-precision":     boolean(&c.SubSecond),
		"fluentd-write-timeout":            duration(&r.WriteTimeout),
		"fluentd-read-timeout":             duration(&r.ReadTimeout),
	}
}
