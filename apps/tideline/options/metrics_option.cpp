#include "metrics_option.h"

#include <fmt/format.h>

#include "core/base/log.h"
#include "http_options.h"
#include "net/trust/credentials.h"

namespace tideline::app {

void add_metrics_option(CLI::App& command, MetricsArguments& arguments) {
  command
      .add_option("--metrics", arguments.address,
                  "Serve Prometheus metrics at HOST:PORT/metrics, and /healthz without authentication")
      ->type_name("ADDRESS");
  add_http_options(command, arguments.http);
}

Result<std::unique_ptr<http::Server>> serve_metrics(const Context& context, const MetricsArguments& arguments,
                                                    std::function<void(metrics::Exposition&)> collect) {
  if (arguments.address.empty()) {
    TIDELINE_CHECK_OK(refuse_http_options(arguments.http, "--metrics"));
    return std::unique_ptr<http::Server>();
  }
  const auto address = parse_address(arguments.address);
  if (!address) return with_context(address.error(), "--metrics");
  TIDELINE_TRY(http::Security security, http::protect({arguments.http, context.open_to}, {http::Purpose::kMetrics, *address}));
  // A kubelet has no key.
  security.is_public = [](std::string_view path) { return path == "/healthz"; };
  const auto handler = [collect = std::move(collect), credentials = context.credentials](const http::Request& request) {
    if (request.path != "/metrics" && request.path != "/healthz")
      return http::plain_error(404, "not found; the paths are /metrics and /healthz");
    if (request.method != "GET" && request.method != "HEAD") {
      http::Response response = http::plain_error(405, "method not allowed: this path is read-only");
      response.headers.emplace_back("Allow", "GET, HEAD");
      return response;
    }
    // Also for /healthz: it takes the owner's locks, so a probe notices a process that hangs.
    metrics::Exposition out;
    collect(out);
    if (request.path == "/healthz") return http::Response{.type = "text/plain", .body = "ok\n"};
    if (credentials) trust::add_metrics(credentials->standing(), out);
    return http::Response{.type = metrics::kContentType, .body = out.text()};
  };
  // A scrape has no body.
  constexpr std::uint64_t kBodyBytesMax = 1024;
  auto server = http::Server::open({.listen = *address, .body_bytes_max = kBodyBytesMax, .security = security}, handler);
  if (!server) return with_context(server.error(), "--metrics");
  TIDELINE_TRY(const std::string client, http::prepare_client(security, (*server)->address(), "/metrics"));
  log(LogLevel::kInfo, fmt::format("metrics at {}/metrics", security.url((*server)->address())));
  if (!client.empty()) log(LogLevel::kInfo, client);
  return server;
}

}  // namespace tideline::app
