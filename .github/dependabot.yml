# One pull request a month for the actions, and one for the Go modules.
version: 2
updates:
  - package-ecosystem: github-actions
    directory: /
    schedule:
      interval: monthly
    commit-message:
      prefix: workflows
    groups:
      actions:
        patterns: ["*"]

  - package-ecosystem: gomod
    # The other modules require the main one, so the linter fails unless they move with it.
    directories: [/, /bench, /conformance, /e2e, /httpidem/frameworks]
    schedule:
      interval: monthly
    commit-message:
      prefix: go.mod
    groups:
      modules:
        patterns: ["*"]
    # For these, go.mod has the oldest version that tools/versions.txt promises to users.
    ignore:
      - dependency-name: github.com/redis/go-redis/v9
      - dependency-name: github.com/gin-gonic/gin
      - dependency-name: github.com/go-chi/chi/v5
      - dependency-name: github.com/labstack/echo/v4
      - dependency-name: github.com/labstack/echo/v5
      - dependency-name: github.com/gofiber/fiber/v2
      - dependency-name: github.com/gofiber/fiber/v3
