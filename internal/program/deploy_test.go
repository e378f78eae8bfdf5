package program

import (
	"bytes"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

const deployDir = "../../deploy"

// accepts checks a configuration as --check-config does, and allows no warnings.
func accepts(t *testing.T, env []string, args ...string) {
	t.Helper()
	code, stdout, stderr := run(t, env, append(args, "--check-config")...)
	require.Zero(t, code, stderr)
	require.Equal(t, "the configuration is valid\n", stdout)
}

// The configuration of the packages is valid, also when its comments are used.
func TestDeployedConfiguration(t *testing.T) {
	text, err := os.ReadFile(deployDir + "/hapax.conf")
	require.NoError(t, err)
	all := regexp.MustCompile(`(?m)^#(\S)`).ReplaceAll(text, []byte("$1"))
	require.NotEqual(t, text, all)
	for _, text := range [][]byte{text, all} {
		file := filepath.Join(t.TempDir(), "hapax.conf")
		require.NoError(t, os.WriteFile(file, text, 0o600))
		accepts(t, nil, file)
	}
}

func readYAML(t *testing.T, name string, documents ...any) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(deployDir, name))
	require.NoError(t, err)
	d := yaml.NewDecoder(bytes.NewReader(text))
	for _, document := range documents {
		require.NoError(t, d.Decode(document))
	}
	require.ErrorIs(t, d.Decode(new(any)), io.EOF)
}

// argument returns the value after a flag.
func argument(t *testing.T, args []string, flag string) string {
	t.Helper()
	_, value, found := strings.Cut(strings.Join(args, "\n")+"\n", flag+"\n")
	require.True(t, found, flag)
	value, _, _ = strings.Cut(value, "\n")
	return value
}

// The services of compose.yaml have the flags, files and addresses that they name.
func TestCompose(t *testing.T) {
	var compose struct {
		Services map[string]struct {
			Image       string
			Build       any
			Command     []string
			Volumes     []string
			Ports       []string
			Environment map[string]string
		}
	}
	readYAML(t, "compose.yaml", &compose)
	server := compose.Services["hapax"].Command
	protected := []string{"--protected-mode", "yes"} // otherwise the servers warn that they have no password
	accepts(t, nil, slices.Concat(server, protected)...)
	require.Equal(t, "no", argument(t, server, "--protected-mode"), "other containers have no password")
	builders := map[string]string{}
	for name, service := range compose.Services {
		if service.Build != nil {
			require.Empty(t, builders[service.Image], "%s builds the same image", name)
			builders[service.Image] = name
		}
		for _, port := range service.Ports {
			require.Regexp(t, `^127\.0\.0\.1:`, port, name)
		}
		for _, volume := range service.Volumes {
			if file, _, _ := strings.Cut(volume, ":"); strings.HasPrefix(file, ".") {
				require.FileExists(t, filepath.Join(deployDir, file))
			}
		}
	}

	for _, name := range []string{"node1", "node2", "node3"} {
		node := compose.Services[name]
		port := node.Environment["HAPAX_PORT"]
		accepts(t, []string{"HAPAX_PORT=" + port}, slices.Concat(node.Command, protected)...)
		require.Contains(t, argument(t, node.Command, "--cluster-nodes"), name+":"+port)
		require.Equal(t, "no", argument(t, node.Command, "--protected-mode"))
		require.Len(t, node.Ports, 2)
		require.Regexp(t, ":"+argument(t, node.Command, "--leader-port")+"$", node.Ports[0])
		require.Equal(t, "127.0.0.1:"+port+":"+port, node.Ports[1])
	}

	payments, err := os.ReadFile("../../examples/httpapi/main.go")
	require.NoError(t, err)
	for _, flag := range compose.Services["payments"].Command {
		if name, ok := strings.CutPrefix(flag, "-"); ok {
			require.Contains(t, string(payments), `flags.String("`+name+`"`)
		}
	}

	prometheus, err := os.ReadFile(deployDir + "/prometheus.yaml")
	require.NoError(t, err)
	require.Contains(t, string(prometheus), `"hapax:`+argument(t, server, "--metrics-port")+`"`)
	require.Contains(t, string(prometheus), strings.Replace(argument(t, compose.Services["gateway"].Command, "--admin"), "0.0.0.0", "gateway", 1))
}

// The nodes in Kubernetes accept their arguments, never share a machine, and have one address for clients.
func TestKubernetesCluster(t *testing.T) {
	var set struct {
		Spec struct {
			Replicas int
			Template struct {
				Spec struct {
					Affinity struct {
						Apart struct {
							Required []struct {
								Key string `yaml:"topologyKey"`
							} `yaml:"requiredDuringSchedulingIgnoredDuringExecution"`
						} `yaml:"podAntiAffinity"`
					}
					Containers []struct {
						Args  []string
						Env   []struct{ Name string }
						Ports []struct {
							Name string
							Port string `yaml:"containerPort"`
						}
						Readiness struct {
							HTTPGet struct{ Path string } `yaml:"httpGet"`
						} `yaml:"readinessProbe"`
					}
				}
			}
		}
	}
	readYAML(t, "kubernetes/cluster/hapax.yaml", new(any), &set)
	c := set.Spec.Template.Spec.Containers[0]
	accepts(t, []string{c.Env[0].Name + "=secret", c.Env[1].Name + "=secret"}, c.Args...)
	require.Len(t, strings.Split(argument(t, c.Args, "--cluster-nodes"), ","), set.Spec.Replicas)
	apart := set.Spec.Template.Spec.Affinity.Apart.Required
	require.Len(t, apart, 1)
	require.Equal(t, "kubernetes.io/hostname", apart[0].Key)

	var service struct {
		Spec struct {
			Ports []struct {
				Target string `yaml:"targetPort"`
			}
		}
	}
	readYAML(t, "kubernetes/cluster/leader.yaml", &service)
	require.Equal(t, c.Ports[2].Name, service.Spec.Ports[0].Target)
	require.Equal(t, argument(t, c.Args, "--leader-port"), c.Ports[2].Port)

	// Clients must still reach a store that refuses writes, to read and to delete.
	port := testserver.FreePort(t)
	serve(t, nil, "--metrics-port", port, "--min-replicas-to-write", "1")
	status, text := page(t, port, "/readyz")
	require.Equal(t, http.StatusServiceUnavailable, status, text)
	status, text = page(t, port, c.Readiness.HTTPGet.Path)
	require.Equal(t, http.StatusOK, status, text)
}

// The server in Kubernetes accepts its arguments, and has the pages that the probes ask for.
func TestKubernetes(t *testing.T) {
	type probe struct {
		HTTPGet struct{ Path, Port string } `yaml:"httpGet"`
	}
	var set struct {
		Spec struct {
			Template struct {
				Spec struct {
					Containers []struct {
						Args  []string
						Env   []struct{ Name string }
						Ports []struct {
							Name string
							Port string `yaml:"containerPort"`
						}
						Liveness  probe `yaml:"livenessProbe"`
						Readiness probe `yaml:"readinessProbe"`
					}
				}
			}
		}
	}
	readYAML(t, "kubernetes/server/hapax.yaml", new(any), &set)
	require.Len(t, set.Spec.Template.Spec.Containers, 1)
	c := set.Spec.Template.Spec.Containers[0]
	require.Len(t, c.Env, 1)
	accepts(t, []string{c.Env[0].Name + "=secret"}, c.Args...)
	require.Equal(t, "metrics", c.Ports[1].Name)
	require.Equal(t, argument(t, c.Args, "--metrics-port"), c.Ports[1].Port)

	port := testserver.FreePort(t)
	serve(t, nil, "--metrics-port", port)
	for _, p := range []probe{c.Liveness, c.Readiness} {
		require.Equal(t, "metrics", p.HTTPGet.Port)
		status, text := page(t, port, p.HTTPGet.Path)
		require.Equal(t, http.StatusOK, status, text)
	}
}
