package seed

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
)

func (c Cloud) azure(ctx context.Context, s *Seed) error {
	var compute struct {
		Name, UserData string
		OSProfile      struct{ ComputerName string }
	}
	text, err := c.request(http.MethodGet, "/metadata/instance/compute?api-version=2021-08-01", map[string]string{"Metadata": "true"}).do(ctx)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &compute); err != nil {
		return err
	}
	s.addUserData("user-data", []byte(compute.UserData))
	s.offerHostname(compute.OSProfile.ComputerName, compute.Name)
	return nil
}

// ReportReady tells Azure that the machine has started; without that, its creation fails
// after some minutes. It does nothing on other platforms.
func (c Cloud) ReportReady(ctx context.Context) error {
	if c.Platform != Azure {
		return nil
	}
	c.Address = cmp.Or(c.Address, azureWireServer)
	header := map[string]string{"x-ms-agent-name": "skep", "x-ms-version": "2012-11-30"}
	goal, err := c.request(http.MethodGet, "/machine/?comp=goalstate", header).do(ctx)
	report := c.request(http.MethodPost, "/machine?comp=health", header)
	if err == nil {
		report.body, err = healthReport(goal)
	}
	if err == nil {
		header["Content-Type"] = "text/xml; charset=utf-8"
		_, err = report.do(ctx)
	}
	if err != nil {
		return fmt.Errorf("tell Azure that the machine is ready: %w", err)
	}
	return nil
}

// healthReport returns the answer to a goal state of the wire server.
func healthReport(goalState []byte) (string, error) {
	var goal struct {
		Incarnation string
		Container   string `xml:"Container>ContainerId"`
		Instance    string `xml:"Container>RoleInstanceList>RoleInstance>InstanceId"`
	}
	if err := xml.Unmarshal(goalState, &goal); err != nil {
		return "", fmt.Errorf("read the goal state: %w", err)
	}
	if goal.Incarnation == "" || goal.Container == "" || goal.Instance == "" {
		return "", errors.New("the goal state is missing the incarnation, container ID or instance ID")
	}
	text, err := xml.Marshal(struct {
		XMLName     xml.Name `xml:"Health"`
		Incarnation string   `xml:"GoalStateIncarnation"`
		Container   string   `xml:"Container>ContainerId"`
		Instance    string   `xml:"Container>RoleInstanceList>Role>InstanceId"`
		State       string   `xml:"Container>RoleInstanceList>Role>Health>State"`
	}{Incarnation: goal.Incarnation, Container: goal.Container, Instance: goal.Instance, State: "Ready"})
	return xml.Header + string(text), err
}
