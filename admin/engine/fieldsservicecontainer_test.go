package engine_test

// containerFields are those of a service's ContainerSpec but for its mounts.
func containerFields(s *serviceWorld) []field {
	c := func(path, set string, becomes outcome) field {
		return field{"TaskTemplate.ContainerSpec." + path, `{"TaskTemplate":{"ContainerSpec":{` + set + `}}}`, becomes}
	}
	const secret = `"Secrets":[{"SecretID":"secret1","SecretName":"key","File":{"Name":"key","UID":"7","GID":"8","Mode":288}}]`
	const config = `"Configs":[{"ConfigID":"config1","ConfigName":"conf","File":{"Name":"/etc/conf","UID":"7","GID":"8","Mode":288}}]`
	return []field{
		c("Args", `"Args":["a"]`, s.runs(`"Cmd":["a"]`)),
		c("CapabilityAdd", `"CapabilityAdd":["CAP_NET_ADMIN"]`, s.runs(`"CapAdd":["CAP_NET_ADMIN"]`)),
		c("CapabilityDrop", `"CapabilityDrop":["CAP_CHOWN"]`, s.runs(`"CapDrop":["CAP_CHOWN"]`)),
		c("Command", `"Command":["/a"]`, s.runs(`"Entrypoint":["/a"]`)),
		c("Configs[].ConfigID", config, s.runs(`"Target":"/etc/conf","Data":"eA=="`)),
		c("Configs[].ConfigName", config, s.told("the name of the config that the ID means")),
		c("Configs[].File.GID", config, s.runs(`"GID":8`)),
		c("Configs[].File.Mode", config, s.runs(`"Mode":288`)),
		c("Configs[].File.Name", config, s.runs(`"Target":"/etc/conf"`)),
		c("Configs[].File.UID", config, s.runs(`"UID":7`)),
		c("Configs[].Runtime", `"Configs":[{"ConfigID":"config1","ConfigName":"conf","Runtime":{}}]`, s.refused("configs for the runtime are not supported")),
		c("DNSConfig.Nameservers", `"DNSConfig":{"Nameservers":["192.0.2.53"]}`, s.runs(`"Dns":["192.0.2.53"]`)),
		c("DNSConfig.Options", `"DNSConfig":{"Options":["ndots:3"]}`, s.runs(`"DnsOptions":["ndots:3"]`)),
		c("DNSConfig.Search", `"DNSConfig":{"Search":["example.org"]}`, s.runs(`"DnsSearch":["example.org"]`)),
		c("Dir", `"Dir":"/work"`, s.runs(`"WorkingDir":"/work"`)),
		c("Env", `"Env":["A=b"]`, s.runs(`"Env":["A=b"]`)),
		c("Groups", `"Groups":["77"]`, s.runs(`"GroupAdd":["77"]`)),
		c("Healthcheck.Interval", `"Healthcheck":{"Interval":1000000}`, s.runs(`"Interval":1000000`)),
		c("Healthcheck.Retries", `"Healthcheck":{"Retries":7}`, s.runs(`"Retries":7`)),
		c("Healthcheck.StartInterval", `"Healthcheck":{"StartInterval":1000000}`, s.runs(`"StartInterval":1000000`)),
		c("Healthcheck.StartPeriod", `"Healthcheck":{"StartPeriod":1000000}`, s.runs(`"StartPeriod":1000000`)),
		c("Healthcheck.Test", `"Healthcheck":{"Test":["CMD","true"]}`, s.runs(`"Test":["CMD","true"]`)),
		c("Healthcheck.Timeout", `"Healthcheck":{"Timeout":1000000}`, s.runs(`"Timeout":1000000`)),
		c("Hostname", `"Hostname":"box"`, s.runs(`"Hostname":"box"`)),
		c("Hosts", `"Hosts":["192.0.2.9 db"]`, s.runs(`"ExtraHosts":["db:192.0.2.9"]`)),
		c("Image", `"Image":"redis@sha256:1111111111111111111111111111111111111111111111111111111111111111"`, s.runs(`"Image":"redis@sha256:1`)),
		c("Init", `"Init":true`, s.runs(`"Init":true`)),
		c("Isolation", `"Isolation":"hyperv"`, s.refused("isolation other than default is not supported")),
		c("Labels", `"Labels":{"a":"b"}`, s.runs(`"Labels":{"a":"b"`)),
		c("OomScoreAdj", `"OomScoreAdj":500`, s.runs(`"OomScoreAdj":500`)),
		c("OpenStdin", `"OpenStdin":true`, s.runs(`"OpenStdin":true`)),
		c("Privileges.AppArmor.Mode", `"Privileges":{"AppArmor":{"Mode":"disabled"}}`, s.runs(`"SecurityOpt":["apparmor=unconfined"]`)),
		c("Privileges.CredentialSpec.*", `"Privileges":{"CredentialSpec":{"Config":"x"}}`, s.refused("credential specs are not supported")),
		c("Privileges.NoNewPrivileges", `"Privileges":{"NoNewPrivileges":true}`, s.runs(`"SecurityOpt":["no-new-privileges=true"]`)),
		c("Privileges.SELinuxContext.Disable", `"Privileges":{"SELinuxContext":{"Disable":true}}`, s.told("it is off on every node")),
		c("Privileges.SELinuxContext.Level", `"Privileges":{"SELinuxContext":{"Level":"x"}}`, s.refused("SELinux contexts are not supported")),
		c("Privileges.SELinuxContext.Role", `"Privileges":{"SELinuxContext":{"Role":"x"}}`, s.refused("SELinux contexts are not supported")),
		c("Privileges.SELinuxContext.Type", `"Privileges":{"SELinuxContext":{"Type":"x"}}`, s.refused("SELinux contexts are not supported")),
		c("Privileges.SELinuxContext.User", `"Privileges":{"SELinuxContext":{"User":"x"}}`, s.refused("SELinux contexts are not supported")),
		c("Privileges.Seccomp.Mode", `"Privileges":{"Seccomp":{"Mode":"unconfined"}}`, s.runs(`"SecurityOpt":["seccomp=unconfined"]`)),
		c("Privileges.Seccomp.Profile", `"Privileges":{"Seccomp":{"Mode":"custom","Profile":"e30="}}`, s.runs(`"SecurityOpt":["seccomp={}"]`)),
		c("ReadOnly", `"ReadOnly":true`, s.runs(`"ReadonlyRootfs":true`)),
		c("Secrets[].File.GID", secret, s.runs(`"GID":8`)),
		c("Secrets[].File.Mode", secret, s.runs(`"Mode":288`)),
		c("Secrets[].File.Name", secret, s.runs(`"Target":"/run/secrets/key"`)),
		c("Secrets[].File.UID", secret, s.runs(`"UID":7`)),
		c("Secrets[].SecretID", secret, s.runs(`"Target":"/run/secrets/key","Data":"eA=="`)),
		c("Secrets[].SecretName", secret, s.told("the name of the secret that the ID means")),
		c("StopGracePeriod", `"StopGracePeriod":3000000000`, s.runs(`"StopGrace":3000000000`)),
		c("StopSignal", `"StopSignal":"SIGUSR1"`, s.runs(`"StopSignal":"SIGUSR1"`)),
		c("Sysctls", `"Sysctls":{"net.ipv4.ip_forward":"1"}`, s.runs(`"Sysctls":{"net.ipv4.ip_forward":"1"}`)),
		c("TTY", `"TTY":true`, s.runs(`"Tty":true`)),
		c("Ulimits[].*", `"Ulimits":[{"Name":"nofile","Soft":64,"Hard":128}]`, s.runs(`"Ulimits":[{"Name":"nofile","Hard":128,"Soft":64}]`)),
		c("User", `"User":"alice"`, s.runs(`"User":"alice"`)),
	}
}

// mountFields are those of a service's mounts.
func mountFields(s *serviceWorld) []field {
	m := func(path, set string, becomes outcome) field {
		return field{"TaskTemplate.ContainerSpec.Mounts[]." + path, `{"TaskTemplate":{"ContainerSpec":{"Mounts":[{"Target":"/m",` + set + `}]}}}`, becomes}
	}
	options := func(kind, path, set string) field {
		given := map[string]string{"Bind": `"Type":"bind","Source":"/s","ReadOnly":true`, "Volume": `"Type":"volume"`, "Tmpfs": `"Type":"tmpfs"`}[kind]
		return m(kind+"Options."+path, given+`,"`+kind+`Options":{`+set+`}`, s.runs(set))
	}
	return []field{
		m("Type", `"Type":"tmpfs"`, s.runs(`"Mounts":[{"Type":"tmpfs","Target":"/m"}]`)),
		m("Source", `"Type":"bind","Source":"/s","ReadOnly":true`, s.runs(`"Source":"/s"`)),
		m("Target", `"Type":"tmpfs","Target":"/n"`, s.runs(`"Target":"/n"`)),
		m("ReadOnly", `"Type":"tmpfs","ReadOnly":true`, s.runs(`"ReadOnly":true`)),
		m("Consistency", `"Type":"tmpfs","Consistency":"cached"`, s.told("a matter of Docker on other systems than Linux")),
		m("ClusterOptions", `"Type":"cluster","ClusterOptions":{}`, s.refused("cluster volumes are not supported")),
		m("ImageOptions.Subpath", `"Type":"image","Source":"site","ImageOptions":{"Subpath":"../x"}`, s.refused("must be a relative path within the image")),
		m("Source", `"Type":"image","Source":"./site"`, s.refused("is not the name of an image")),
		m("ImageOptions.Subpath", `"Type":"tmpfs","ImageOptions":{"Subpath":"x"}`, s.refused(`ImageOptions must not be specified on mount type "tmpfs"`)),
		options("Bind", "CreateMountpoint", `"CreateMountpoint":true`),
		options("Bind", "NonRecursive", `"NonRecursive":true`),
		options("Bind", "Propagation", `"Propagation":"rslave"`),
		options("Bind", "ReadOnlyForceRecursive", `"ReadOnlyForceRecursive":true`),
		options("Bind", "ReadOnlyNonRecursive", `"ReadOnlyNonRecursive":true`),
		options("Tmpfs", "Mode", `"Mode":448`),
		options("Tmpfs", "Options", `"Options":[["exec"]]`),
		options("Tmpfs", "SizeBytes", `"SizeBytes":65536`),
		options("Volume", "DriverConfig.Name", `"DriverConfig":{"Name":"local"}`),
		options("Volume", "DriverConfig.Options", `"DriverConfig":{"Options":{"type":"nfs"}}`),
		options("Volume", "Labels", `"Labels":{"a":"b"}`),
		options("Volume", "NoCopy", `"NoCopy":true`),
		options("Volume", "Subpath", `"Subpath":"x"`),
	}
}
