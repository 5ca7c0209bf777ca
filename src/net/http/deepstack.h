// DeepStack: answers pictures as a DeepStack server does, for the recorders and scripts that know one (docs/guides/serving.md):
//   POST /v1/vision/detection       the first detector among the tasks
//   POST /v1/vision/scene           the first classifier
//   POST /v1/vision/custom/NAME     the task of that name
//   POST /v1/vision/custom/list     their names
// Each with a form: `image`, and `min_confidence` (0.4 unless it is there). `?max_predictions=N` limits the reply to the N best
// boxes.
//
// Thread-safe; tasks may come and go while requests are answered.
//
//   DeepStack deepstack;
//   const auto door = deepstack.add({.name = "door", .ask = [&](std::string picture) { return detect(picture); }});
//   auto server = Server::open({.listen = address, .error_reply = DeepStack::error_reply},
//                              [&](const Request& request) { return deepstack.handle(request); });
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "net/client/report.h"
#include "net/http/server.h"
#include "net/results/model_result.h"

namespace tideline::http {

struct VisionResult {
  ModelResult result;  // the boxes or the classes of one image
  ResultOrigin origin = {};
};

struct VisionTask {
  std::string name;
  bool is_classifier = false;
  // Runs the model on an image file and waits for the result. Called on several threads at once.
  std::function<Result<VisionResult>(std::string picture)> ask;
};

class DeepStack {
 public:
  // The task is there as long as somebody keeps what this returns. Of two with one name, the earlier one is asked.
  [[nodiscard]] std::shared_ptr<const VisionTask> add(VisionTask task);
  // These tasks come first, in this order. Each is asked while no task of its name and type has been added.
  void set_placeholders(std::vector<VisionTask> placeholders);
  Response handle(const Request& request) const;
  // For ServerSettings: clients parse every reply as JSON.
  static Response error_reply(int status, std::string_view message);

 private:
  std::vector<std::shared_ptr<const VisionTask>> tasks() const;

  mutable std::mutex mutex_;
  std::vector<std::weak_ptr<const VisionTask>> tasks_;           // guarded by mutex_
  std::vector<std::shared_ptr<const VisionTask>> placeholders_;  // guarded by mutex_
};

}  // namespace tideline::http
