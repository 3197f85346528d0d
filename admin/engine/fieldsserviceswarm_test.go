package engine_test

const (
	scenarios = "appliance/manager/testdata/"
	scheduler = "appliance/manager/scheduler/scheduler_test.go"
	updater   = "appliance/manager/replace/update_test.go"
)

// serviceFields are what managers do for a service.
func serviceFields(s *serviceWorld) []field {
	list := []field{
		{"Name", `{"Name":"web"}`, s.told("a name")},
		{"Labels", `{"Labels":{"a":"b"}}`, s.told("for whoever reads it")},
		{"EndpointSpec.Mode", `{"EndpointSpec":{"Mode":"dnsrr"}}`, s.manages("appliance/e2e/swarmtest/testdata/swarm/discovery.txtar", "--endpoint-mode dnsrr")},
		{"EndpointSpec.Ports[].Name", `{"EndpointSpec":{"Ports":[{"Name":"http","TargetPort":80}]}}`, s.told("a name")},
		{"EndpointSpec.Ports[].Protocol", `{"EndpointSpec":{"Ports":[{"Protocol":"udp","TargetPort":80}]}}`, s.manages("appliance/e2e/swarmtest/testdata/swarm/mesh.txtar", "udp")},
		{"EndpointSpec.Ports[].PublishMode", `{"EndpointSpec":{"Ports":[{"PublishMode":"host","TargetPort":80}]}}`, s.manages(scenarios+"ports.txtar", "hostport=")},
		{"EndpointSpec.Ports[].PublishedPort", `{"EndpointSpec":{"Ports":[{"PublishedPort":8080,"TargetPort":80}]}}`, s.manages(scenarios+"ports.txtar", "port=8080:80")},
		{"EndpointSpec.Ports[].TargetPort", `{"EndpointSpec":{"Ports":[{"TargetPort":80}]}}`, s.manages(scenarios+"ports.txtar", "port=8080:80")},
		{"Mode.Global", `{"Mode":{"Global":{}}}`, s.manages(scenarios+"global.txtar", "mode=global")},
		{"Mode.GlobalJob", `{"Mode":{"GlobalJob":{}}}`, s.manages(scenarios+"jobglobal.txtar", "mode=global-job")},
		{"Mode.Replicated.Replicas", `{"Mode":{"Replicated":{"Replicas":3}}}`, s.manages(scenarios+"scale.txtar", "replicas=")},
		{"Mode.ReplicatedJob.*", `{"Mode":{"ReplicatedJob":{"TotalCompletions":3,"MaxConcurrent":2}}}`, s.manages(scenarios+"job.txtar", "concurrent=")},
	}
	for _, name := range []string{"UpdateConfig", "RollbackConfig"} { // one code for both
		list = append(list,
			field{name + ".Monitor", `{"` + name + `":{"Monitor":1000}}`, s.manages("admin/engine/dockerswarm_test.go", "--update-monitor")},
			field{name + ".Order", `{"` + name + `":{"Order":"start-first"}}`, s.manages(scenarios+"startfirst.txtar", "order=start-first")})
		for part, value := range map[string]string{"Delay": `1000`, "FailureAction": `"continue"`, "MaxFailureRatio": `0.5`, "Parallelism": `2`} {
			list = append(list, field{name + "." + part, `{"` + name + `":{"` + part + `":` + value + `}}`, s.manages(updater, part)})
		}
	}
	return list
}

// taskFields are those of the TaskTemplate but for its container.
func taskFields(s *serviceWorld) []field {
	task := func(path, set string, becomes outcome) field {
		return field{"TaskTemplate." + path, `{"TaskTemplate":{` + set + `}}`, becomes}
	}
	return []field{
		task("ForceUpdate", `"ForceUpdate":1`, s.manages(scenarios+"after.txtar", "force")),
		task("LogDriver.Name", `"LogDriver":{"Name":"local"}`, s.runs(`"LogConfig":{"Type":"local"`)),
		task("LogDriver.Options", `"LogDriver":{"Options":{"max-size":"1m"}}`, s.runs(`"Config":{"max-size":"1m"}`)),
		task("NetworkAttachmentSpec.ContainerID", `"NetworkAttachmentSpec":{"ContainerID":"x"}`, s.refused("runtimes other than container are not supported")),
		task("PluginSpec.*", `"PluginSpec":{"name":"x"}`, s.refused("runtimes other than container are not supported")),
		task("Runtime", `"Runtime":"plugin"`, s.refused("services that run plugins are not implemented")),
		task("Networks[].Aliases", `"Networks":[{"Target":"front","Aliases":["www"]}]`, s.manages("appliance/manager/allocator/networks_test.go", "Aliases")),
		task("Networks[].DriverOpts", `"Networks":[{"Target":"front","DriverOpts":{"a":"b"}}]`, s.manages("appliance/e2e/swarmtest/testdata/driveropt.txtar", "driver-opt")),
		task("Networks[].DriverOpts", `"Networks":[{"Target":"host","DriverOpts":{"a":"b"}}]`, s.refused("driver-opt of a service on a predefined network is not supported")),
		task("Networks[].DriverOpts", `"Networks":[{"Target":"front","DriverOpts":{"com.docker.network.endpoint.ifname":"lo"}}]`, s.refused("would have the name lo")),
		task("Networks[].DriverOpts", `"Networks":[{"Target":"front","DriverOpts":{"com.docker.network.endpoint.sysctls":"a=1"}}]`, s.refused("is not of the form")),
		task("Networks[].Target", `"Networks":[{"Target":"host"}]`, s.runs(`"NetworkMode":"host"`)),
		task("Placement.Constraints", `"Placement":{"Constraints":["node.labels.a==b"]}`, s.manages(scenarios+"enforce.txtar", "constraint=")),
		task("Placement.MaxReplicas", `"Placement":{"MaxReplicas":1}`, s.manages(scheduler, "MaxReplicas")),
		task("Placement.Platforms[].Architecture", `"Placement":{"Platforms":[{"Architecture":"arm64"}]}`, s.manages(scheduler, `Architecture: "arm64"`)),
		task("Placement.Platforms[].OS", `"Placement":{"Platforms":[{"OS":"windows"}]}`, s.manages(scheduler, `OS: "windows"`)),
		task("Placement.Preferences[].Spread.SpreadDescriptor", `"Placement":{"Preferences":[{"Spread":{"SpreadDescriptor":"node.labels.zone"}}]}`, s.manages(scenarios+"spread.txtar", "spread=")),
		task("Resources.Limits.MemoryBytes", `"Resources":{"Limits":{"MemoryBytes":67108864}}`, s.runs(`"Memory":67108864`)),
		task("Resources.Limits.NanoCPUs", `"Resources":{"Limits":{"NanoCPUs":500000000}}`, s.runs(`"NanoCpus":500000000`)),
		task("Resources.Limits.Pids", `"Resources":{"Limits":{"Pids":50}}`, s.runs(`"PidsLimit":50`)),
		task("Resources.MemorySwappiness", `"Resources":{"MemorySwappiness":17}`, s.runs(`"MemorySwappiness":17`)),
		task("Resources.SwapBytes", `"Resources":{"Limits":{"MemoryBytes":67108864},"SwapBytes":1048576}`, s.runs(`"MemorySwap":68157440`)),
		task("Resources.Reservations.GenericResources[].DiscreteResourceSpec.*", `"Resources":{"Reservations":{"GenericResources":[{"DiscreteResourceSpec":{"Kind":"gpu","Value":1}}]}}`, s.manages(scheduler, "GenericResources")),
		task("Resources.Reservations.GenericResources[].NamedResourceSpec.*", `"Resources":{"Reservations":{"GenericResources":[{"NamedResourceSpec":{"Kind":"gpu","Value":"a"}}]}}`, s.manages(scheduler, "generic, by name")),
		task("Resources.Reservations.MemoryBytes", `"Resources":{"Reservations":{"MemoryBytes":33554432}}`, s.runs(`"MemoryReservation":33554432`)),
		task("Resources.Reservations.NanoCPUs", `"Resources":{"Reservations":{"NanoCPUs":500000000}}`, s.manages(scheduler, "NanoCPUs")),
		task("RestartPolicy.Condition", `"RestartPolicy":{"Condition":"none"}`, s.manages(scenarios+"onfailure.txtar", "restart=none")),
		task("RestartPolicy.Delay", `"RestartPolicy":{"Delay":1000}`, s.manages(scenarios+"restart.txtar", "delay=")),
		task("RestartPolicy.MaxAttempts", `"RestartPolicy":{"MaxAttempts":3}`, s.manages(scenarios+"attempts.txtar", "attempts=")),
		task("RestartPolicy.Window", `"RestartPolicy":{"Window":1000}`, s.manages(scenarios+"window.txtar", "window=")),
	}
}
