//go:build nuget

package recipe

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/hapaxkv/hapax/e2e/harness"
	"github.com/hapaxkv/hapax/internal/testkit/testserver"
)

// buildCSharp builds the example outside the checkout, with StackExchange.Redis from NuGet. It returns the command that
// runs the example with a configuration string of that client.
func buildCSharp(t *testing.T) func(configuration string) []string {
	dir, dotnet := t.TempDir(), testserver.Need(t, "dotnet")
	for _, file := range []string{"Pay.cs", "Pay.csproj"} {
		harness.Write(t, filepath.Join(dir, file), harness.Read(t, "../examples/csharp/"+file))
	}
	harness.OutputOf(t, nil, slices.Concat(harness.DotnetEnv, []string{"DOTNET_CLI_HOME=" + t.TempDir(),
		dotnet, "build", "--disable-build-servers", "-p:UseAppHost=false", "--output", filepath.Join(dir, "out"), dir})...)
	return func(configuration string) []string {
		return slices.Concat(harness.DotnetEnv, []string{"HAPAX=" + configuration, dotnet, filepath.Join(dir, "out/Pay.dll")})
	}
}

func TestCSharp(t *testing.T) {
	t.Parallel()
	command := buildCSharp(t)
	const login = ",user=app,password=secret"
	csharp := func(addr string) []string { return command(addr + login + ",defaultDatabase=2") }
	runFaults(t, csharp, quick)
	runFaults(t, csharp, slow)

	options := map[string]string{"sentinel": ",serviceName=mymaster,configCheckSeconds=1"}
	for _, mode := range harness.Modes {
		t.Run("pays as app in mode "+mode, func(t *testing.T) {
			t.Parallel()
			node, _ := harness.StartForApp(t, mode)
			s := newShop(t, func(string) []string { return command(node.Addr + login + options[mode]) })
			s.pay(hit, next, hit).wantReceipts(hit, next, hit)
			s.wantCharges(1, hit)
		})
	}
}
