// HostedPrivate: private inference in which the camera's own node is the device (docs/guides/privacy.md#private-inference).
// What runs in the clear is pushed to that node as segments. A value.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "net/client/client.h"
#include "runtime/executors/private_executor.h"

namespace tideline {

struct HostedPrivate {
  // Leaves room for the circuit within a task's program.
  static constexpr Bytes kTrialWeightsBytesMax = 2'500'000;

  std::string public_file = {};   // without its ONNX models
  std::string weights_file = {};  // of a trial; otherwise empty
  std::string server = {}, dealer = {};
  std::string server_address = {}, dealer_address = {};  // as the device calls them
  std::string dealer_address_at_server = {};
  // Plans on the device alone, as in PrivateExecutor::Ends.
  std::vector<wire::StartStream> before = {};
  std::optional<wire::StartStream> after = {};

  bool operator==(const HostedPrivate&) const = default;
};

// Without transports. Safe for untrusted values: kInvalidArgument, or the errors of the files' decoders.
Result<PrivateRun> private_run_of(const HostedPrivate& hosted, const std::string& device);

struct PushedPrivate {
  PlanParts plan;  // of the stream: it computes nothing, and names the model's inputs and outputs
  HostedPrivate hosted;
};
// Installs nothing. `loaded`: as PrivateExecutor takes it. REQUIRES: the device is the source of `client`.
Result<PushedPrivate> push_private(const LoadedModel& loaded, const PrivateModel& model, const PrivateRoles& roles,
                                   ClusterClient& client, const CancelToken& cancel);

}  // namespace tideline
