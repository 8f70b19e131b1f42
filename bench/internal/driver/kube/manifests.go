package kube

import (
	"bytes"
	"context"
	_ "embed"
	"encoding/json"
	"text/template"
)

//go:embed manifests.yaml
var manifestsYAML string

var manifests = template.Must(template.New("").Funcs(template.FuncMap{"json": toJSON}).Parse(manifestsYAML))

func toJSON(v any) (string, error) {
	data, err := json.Marshal(v)
	return string(data), err
}

// manifestValues holds the values for the templates in manifests.yaml.
type manifestValues struct {
	serverSpec // the load generator has only a Command

	JobName      string // of the load generator's Job, which also identifies the run
	JobUID       string
	Component    string // "generator" or "server"
	SetName      string // of the StatefulSet
	Image        string
	Port         int // the startup probe waits for it to open
	LeaseSeconds int
	Hosts        []string        // Kubernetes nodes that the pods may run on; nil for any
	Generator    *manifestValues // for servers, which avoid the load generator's host
}

// selector returns the label selector that matches the pods of this component.
func (v *manifestValues) selector() string {
	return "app.kubernetes.io/instance=" + v.JobName + ",app.kubernetes.io/component=" + v.Component
}

// create creates the objects of the named template and returns kubectl's output, which for a single
// object is its UID.
func create(ctx context.Context, templateName string, values *manifestValues) (uid string, err error) {
	var manifest bytes.Buffer
	if err := manifests.ExecuteTemplate(&manifest, templateName, values); err != nil {
		return "", err
	}
	out, err := kubectl(ctx, &manifest, "create", "-f", "-", "-o", "jsonpath={.metadata.uid}")
	return string(out), err
}
