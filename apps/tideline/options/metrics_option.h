// --metrics ADDRESS: a Prometheus endpoint for a command that has no other HTTP listener, with the flags of http_options.h.
//
//   add_metrics_option(*command, arguments->metrics);
//   TIDELINE_TRY(const auto endpoint, serve_metrics(context, arguments.metrics, collect));
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "command.h"
#include "net/http/protection.h"
#include "net/http/server.h"
#include "net/metrics/exposition.h"

namespace tideline::app {

struct MetricsArguments {
  std::string address;  // empty: no endpoint
  http::SecurityFiles http;
};

void add_metrics_option(CLI::App& command, MetricsArguments& arguments);

// Serves GET /metrics, and /healthz without credentials, until the result is destroyed, and logs its URL. Null without --metrics.
// `collect` is called on the server's threads; the metrics of --trust are added to its own.
Result<std::unique_ptr<http::Server>> serve_metrics(const Context& context, const MetricsArguments& arguments,
                                                    std::function<void(metrics::Exposition&)> collect);

}  // namespace tideline::app
