package compose

import (
	"cmp"
	"slices"

	"github.com/docker/cli/cli/compose/loader"
	"github.com/docker/cli/cli/compose/types"
)

// mendMerged merges again the lists that docker's loader merges wrongly. It keeps one port for each
// published number, so 443/udp replaces 443/tcp. It keeps one use of each secret and config, even
// among those of one file. And it appends a health check's command to the earlier one.
//
// The order stays the loader's, so a service that had lost nothing keeps its spec.
func (r *reader) mendMerged(files []types.ConfigFile) error {
	for i := range r.out.Config.Services {
		s := &r.out.Config.Services[i]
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
			secrets, configs = overrideFiles(secrets, layer.Secrets), overrideFiles(configs, layer.Configs)
			if layer.HealthCheck != nil && len(layer.HealthCheck.Test) > 0 {
				s.HealthCheck.Test = layer.HealthCheck.Test
			}
		}
		s.Ports, s.Secrets, s.Configs = lastPorts(ports), secrets, configs
	}
	return nil
}

// layersOf returns those lists of a service from each file that has it.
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

// lastPorts keeps the last entry for each published port. Those without a number differ by their targets.
func lastPorts(ports []types.ServicePortConfig) []types.ServicePortConfig {
	compare := func(a, b types.ServicePortConfig) int {
		order := cmp.Or(cmp.Compare(a.Published, b.Published), cmp.Compare(portKey(0, a.Protocol), portKey(0, b.Protocol)))
		if a.Published == 0 {
			return cmp.Or(order, cmp.Compare(a.Target, b.Target))
		}
		return order
	}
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
