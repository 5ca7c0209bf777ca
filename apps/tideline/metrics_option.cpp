#include "metrics_option.h"

#include <fmt/format.h>

#include "core/base/log.h"
#include "http_options.h"

namespace tideline::app {

void add_metrics_option(CLI::App& command, MetricsArguments& arguments) {
  command.add_option("--metrics", arguments.address, "Serve Prometheus metrics at HOST:PORT/metrics")->type_name("ADDRESS");
  add_http_options(command, arguments.http);
}

Result<std::unique_ptr<http::Server>> serve_metrics(const MetricsArguments& arguments,
                                                    std::function<void(metrics::Exposition&)> collect) {
  if (arguments.address.empty()) {
    TIDELINE_CHECK_OK(refuse_http_options(arguments.http, "--metrics"));
    return std::unique_ptr<http::Server>();
  }
  const auto address = parse_address(arguments.address);
  if (!address) return with_context(address.error(), "--metrics");
  TIDELINE_TRY(const http::Security security, http::open_security(arguments.http));
  const auto handler = [collect = std::move(collect)](const http::Request& request) {
    if (request.path != "/metrics") return http::plain_error(404, "not found; the only path is /metrics");
    if (request.method != "GET" && request.method != "HEAD") {
      http::Response response = http::plain_error(405, "method not allowed: this path is read-only");
      response.headers.emplace_back("Allow", "GET, HEAD");
      return response;
    }
    metrics::Exposition out;
    collect(out);
    return http::Response{.type = metrics::kContentType, .body = out.text()};
  };
  // A scrape has no body.
  constexpr std::uint64_t kBodyBytesMax = 1024;
  auto server = http::Server::open({.listen = *address, .body_bytes_max = kBodyBytesMax, .security = security}, handler);
  if (!server) return with_context(server.error(), "--metrics");
  warn_if_exposed("the metrics endpoint", (*server)->address(), security);
  log(LogLevel::kInfo, fmt::format("metrics at {}/metrics", security.url((*server)->address())));
  return server;
}

}  // namespace tideline::app
