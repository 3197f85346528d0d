package compose

import (
	"cmp"
	"slices"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
)

// fixMerged corrects the result of Docker's loader for a service that is defined in several files. The loader makes
// three mistakes when it merges them:
//
//   - It keeps one port for each published number, so 443/udp replaces 443/tcp.
//   - It keeps one use of each secret and config, even if one file mounts it at several targets.
//   - It appends a later health check command to the earlier one.
//
// These lists are therefore merged again from the files. They are sorted as the loader sorts them, so a service that
// was not affected keeps its spec, and is not restarted.
func fixMerged(config *types.Config, files []types.ConfigFile) error {
	for i := range config.Services {
		s := &config.Services[i]
		layers, err := layersOf(s.Name, files)
		if err != nil {
			return err
		}
		if len(layers) < 2 {
			continue
		}
		var ports []types.ServicePortConfig
		var secrets []types.ServiceSecretConfig
		var configs []types.ServiceConfigObjConfig
		for _, layer := range layers {
			ports = append(ports, layer.Ports...)
			secrets = overrideFiles(secrets, layer.Secrets)
			configs = overrideFiles(configs, layer.Configs)
			if layer.HealthCheck != nil && len(layer.HealthCheck.Test) > 0 {
				s.HealthCheck.Test = layer.HealthCheck.Test
			}
		}
		s.Ports, s.Secrets, s.Configs = lastPorts(ports), secrets, configs
	}
	return nil
}

// layersOf returns a service's ports, secrets, configs and health check as each file defines them, in the order of
// the files.
func layersOf(name string, files []types.ConfigFile) (layers []types.ServiceConfig, _ error) {
	for _, file := range files {
		service, has := section(file.Config["services"])[name]
		if !has {
			continue
		}
		lists := map[string]any{}
		for _, key := range []string{"ports", "secrets", "configs", "healthcheck"} {
			if v := section(service)[key]; v != nil {
				lists[key] = v
			}
		}
		var layer types.ServiceConfig
		if err := loader.Transform(lists, &layer); err != nil {
			return nil, err
		}
		layers = append(layers, layer)
	}
	return layers, nil
}

// lastPorts keeps the last entry for each published port and protocol. Entries without a published number are told
// apart by their targets.
func lastPorts(ports []types.ServicePortConfig) []types.ServicePortConfig {
	compare := func(a, b types.ServicePortConfig) int {
		order := cmp.Or(cmp.Compare(a.Published, b.Published), cmp.Compare(portKey(0, a.Protocol), portKey(0, b.Protocol)))
		if a.Published == 0 {
			return cmp.Or(order, cmp.Compare(a.Target, b.Target))
		}
		return order
	}
	// CompactFunc keeps the first of equal entries, so the later ones must come first.
	slices.Reverse(ports)
	slices.SortStableFunc(ports, compare)
	return slices.CompactFunc(ports, func(a, b types.ServicePortConfig) bool { return compare(a, b) == 0 })
}

// overrideFiles returns the secrets or configs of a later file, with those of base whose source and
// target it does not use.
func overrideFiles[T types.ServiceSecretConfig | types.ServiceConfigObjConfig](base, later []T) []T {
	sources, targets := map[string]bool{}, map[string]bool{}
	for _, item := range later {
		ref := types.FileReferenceConfig(item)
		sources[ref.Source], targets[cmp.Or(ref.Target, ref.Source)] = true, true
	}
	all := append(slices.DeleteFunc(base, func(item T) bool {
		ref := types.FileReferenceConfig(item)
		return sources[ref.Source] || targets[cmp.Or(ref.Target, ref.Source)]
	}), later...)
	slices.SortStableFunc(all, func(a, b T) int {
		return cmp.Compare(types.FileReferenceConfig(a).Source, types.FileReferenceConfig(b).Source)
	})
	return all
}
