package problems

import (
	"fmt"
	"strings"

	"github.com/moby/moby/api/types/swarm"

	"skep/store/labelspec"
)

// UnconfirmedImage returns the image and the cause from [labelspec.UnconfirmedImage], if the spec still has that image.
func UnconfirmedImage(spec *swarm.ServiceSpec) (image, cause string, ok bool) {
	image, cause, ok = strings.Cut(spec.Labels[labelspec.UnconfirmedImage], " ")
	c := spec.TaskTemplate.ContainerSpec
	return image, cause, ok && c != nil && c.Image == image
}

// unconfirmedImages finds services that may run an older image than their registry's. stack deploy does
// not print that warning for a service that it creates.
func unconfirmedImages(f Facts) (all []Problem) {
	for _, s := range f.Services {
		image, cause, ok := UnconfirmedImage(&s.Spec)
		if !ok || s.ServiceStatus == nil || s.ServiceStatus.RunningTasks == 0 {
			continue
		}
		tag, _, _ := strings.Cut(image, "@")
		all = append(all, New(ImageUnconfirmed, s.Spec.Name).
			WithDetails(cause).
			WithHint(fmt.Sprintf("skep service update --with-registry-auth --image %s %s  # once the registry responds", quoted(tag), s.Spec.Name)))
	}
	return all
}
