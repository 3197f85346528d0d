package stackcmd

import (
	"context"
	"strings"
	"testing"

	"github.com/docker/cli/cli/compose/types"
	"github.com/moby/moby/api/types/swarm"
	"github.com/moby/moby/client"
)

type sentNames struct {
	client.APIClient
	names []string
}

func (s *sentNames) ServiceCreate(_ context.Context, o client.ServiceCreateOptions) (client.ServiceCreateResult, error) {
	s.names = append(s.names, o.Spec.Name)
	return client.ServiceCreateResult{}, nil
}

func (s *sentNames) ServiceUpdate(_ context.Context, id string, _ client.ServiceUpdateOptions) (client.ServiceUpdateResult, error) {
	s.names = append(s.names, id)
	return client.ServiceUpdateResult{}, nil
}

func TestInOrder_SendsDependenciesFirstAndAllInTheEnd(t *testing.T) {
	// Each service is NAME:AFTER, in the order of docker's command. The one called new is created.
	for given, want := range map[string]string{
		"web:job,db job:db db:":    "s_db s_job s_web",
		"db: web:s_job,other job:": "s_db s_job s_web",
		"web:new new:":             "s_new s_web",
		"a:b b:a c:":               "s_c s_a s_b",
	} {
		var services []types.ServiceConfig
		for entry := range strings.FieldsSeq(given) {
			name, after, _ := strings.Cut(entry, ":")
			services = append(services, types.ServiceConfig{Name: name, Deploy: types.DeployConfig{Labels: types.Labels{"skep.after": after}}})
		}
		sent := &sentNames{}
		o := newInOrder(sent, "s", services)
		for _, s := range services {
			spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "s_" + s.Name}}
			if s.Name == "new" {
				_, _ = o.ServiceCreate(t.Context(), client.ServiceCreateOptions{Spec: spec})
			} else {
				_, _ = o.ServiceUpdate(t.Context(), spec.Name, client.ServiceUpdateOptions{Spec: spec})
			}
		}
		if got := strings.Join(sent.names, " "); got != want {
			t.Errorf("%s: got %s, want %s", given, got, want)
		}
	}
}
