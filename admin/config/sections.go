package config

import (
	"path"

	"gopkg.in/yaml.v3"
)

// fields returns the keys at the top of the file with the values of c, for uses other than parsing.
func (c *Config) fields() []field { return new(decoder).config(c).fields }

// config declares the whole node file.
func (d *decoder) config(c *Config) value {
	belowRoot := func(s string) bool { return absolute(s) && path.Clean(s) != "/" }
	fields := []field{
		{
			name: "hostname", effect: AtRestart, form: "name", byDefault: "the machine's hostname",
			help:  "The node's name, as shown by `docker node ls`.",
			value: d.str("a host name", &c.Hostname, hostname),
		},
		{
			name: "data_dir", effect: WhileStopped, form: "path",
			help:  "The directory where the node stores all its data.",
			value: d.str("an absolute path", &c.DataDir, belowRoot),
		},
		{name: "swarm", value: d.swarm(&c.Swarm)},
		{name: "admin", value: d.admin(&c.Admin)},
		{name: "registries", effect: AtOnce, value: list(d, &c.Registries, Registry{}, d.registry)},
		{name: "images", value: d.images(&c.Images)},
		{name: "containers", value: d.containers(&c.Containers)},
		{name: "pool", effect: AtRestart, value: d.pool(&c.Pool)},
		{name: "network", value: d.network(&c.Network)},
		{name: "os", effect: AtOnce, value: d.os(&c.OS)},
		{name: "log", value: d.log(&c.Log)},
		{
			name: "history", effect: AtRestart, form: "true or false", byDefault: "true",
			help:  "Whether the node records 14 days of [usage and events](history.md).",
			value: d.optionalBoolean(&c.History),
		},
		{name: "proxy", effect: AtRestart, value: d.proxy(&c.Proxy)},
		{
			name: "authorities", effect: AtRestart, form: "[material]", byDefault: "none",
			help:  "Certificate authorities (CAs) that the node trusts in addition to the system's.",
			value: list(d, &c.Authorities, "", d.authority),
		},
	}
	fields = append(fields, d.machine(&c.Machine)...)
	return d.mapping(fields).then(func(*yaml.Node, string) { c.DataDir = path.Clean(c.DataDir) })
}

func (d *decoder) images(i *Images) value {
	return d.mapping([]field{
		{
			name: "preload", effect: AtRestart, form: "[path]", byDefault: "none",
			help:  "Image archives, or directories of archives, to load at startup.",
			value: d.strs("an absolute path", &i.Preload, absolute),
		},
		{
			name: "keep", effect: AtOnce,
			help:  "Never [remove unused images](image-tags.md#old-images), no matter how full the disk is.",
			value: d.boolean(&i.Keep),
		},
		{name: "trust", effect: AtOnce, value: d.trust(&i.Trust)},
	})
}

func (d *decoder) log(l *Log) value {
	return d.mapping([]field{
		{
			name: "level", effect: AtOnce,
			help:  "`debug`, `info`, `warn` or `error`.",
			value: d.oneOf(&l.Level, "debug", "info", "warn", "error"),
		},
		{
			name: "format", effect: AtRestart,
			help:  "`text` or `json`.",
			value: d.oneOf(&l.Format, "text", "json"),
		},
	})
}

func (d *decoder) registry(r *Registry) value {
	return d.mapping([]field{
		{
			name: "host", alwaysShown: true, form: "host or host:port",
			help:  "The registry, as it appears in image names.",
			value: d.str("a registry such as docker.io or 10.0.0.5:5000", &r.Host, registryHost),
		},
		{
			name: "mirrors", form: "[URL]", byDefault: "none",
			help:  "Mirrors to try before the registry, in this order.",
			value: d.strs("https://HOST", &r.Mirrors, mirrorURL),
		},
		{
			name:  "insecure",
			help:  "Allow plain HTTP and accept any certificate.",
			value: d.boolean(&r.Insecure),
		},
		{
			name: "ca", byDefault: "none",
			help:  "A CA to trust for the registry's certificate, in addition to the system's.",
			value: d.material("the PEM certificate", &r.CA),
		},
		{name: "auth", value: d.registryAuth(r)},
	})
}

func (d *decoder) registryAuth(r *Registry) value {
	return d.mapping([]field{
		{
			name: "username", form: "text", byDefault: "none",
			help:  "The user name for requests that carry no credentials, and for pulls whose credentials the registry rejects.",
			value: d.str("a name", &r.Username, nil),
		},
		{
			name: "password_file", form: "path", byDefault: "none",
			help:  "A file that contains the password. The node reads it for each pull, so you can change it at any time.",
			value: d.str("an absolute path", (*string)(&r.Password), absolute).shownAs(func() any { return r.Password.String() }),
		},
		{
			name: "helper", form: "name", byDefault: "none",
			help: "A credential helper, such as `ecr-login`, to use instead of a user name and password. " +
				"The node runs the program `docker-credential-NAME` from its `PATH`. The OS image includes no helpers.",
			value: d.str("a name such as ecr-login, for the program docker-credential-ecr-login", &r.Helper, helperName),
		},
	}).then(func(n *yaml.Node, key string) {
		switch {
		case r.Helper != "" && (r.Username != "" || r.Password != ""):
			d.add(n, key, "has two logins; want either helper, or username and password_file")
		case r.Helper == "" && (r.Username == "" || r.Password == ""):
			d.add(n, key, "incomplete; want username and password_file")
		}
	})
}
