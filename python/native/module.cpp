// tideline._native: Deployment and planning for the package's Python code. _native.pyi describes the interface.
#include <chrono>
#include <csignal>
#include <future>
#include <memory>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <nanobind/nanobind.h>
#include <nanobind/ndarray.h>
#include <nanobind/stl/optional.h>
#include <nanobind/stl/pair.h>
#include <nanobind/stl/string.h>
#include <nanobind/stl/tuple.h>
#include <nanobind/stl/vector.h>
#include <pthread.h>
#include <unistd.h>
#include <nlohmann/json.hpp>

#include "control/api/deployment.h"
#include "core/base/limits.h"
#include "core/base/quantities.h"
#include "core/tensor/strings.h"
#include "core/version/version.h"
#include "log_queue.h"
#include "models/hub/resolve.h"
#include "models/load/load.h"
#include "models/model/declarations.h"
#include "net/results/result_json.h"
#include "planning/choose/ask_plan.h"
#include "planning/task/options.h"
#include "request_stream.h"

namespace nb = nanobind;

namespace tideline::python {
namespace {

// How long Ctrl-C may go unnoticed.
constexpr Millis kSignalCheckInterval{50};

using InputBytes = nb::ndarray<const std::uint8_t, nb::ndim<1>, nb::c_contig, nb::device::cpu>;
// Name, type, shape and bytes.
using Input = std::tuple<std::string, std::string, std::vector<std::int64_t>, InputBytes>;

nb::str text_of(std::string_view text) {
  PyObject* const decoded = PyUnicode_DecodeUTF8(text.data(), static_cast<Py_ssize_t>(text.size()), "replace");
  if (decoded == nullptr) throw nb::python_error();
  return nb::steal<nb::str>(decoded);
}

nb::list texts_of(const std::vector<std::string>& texts) {
  nb::list list;
  for (const std::string& text : texts) list.append(text_of(text));
  return list;
}

[[noreturn]] void raise_error(const Error& error) {
  nb::object place = nb::none();
  if (const auto& at = error.place) place = nb::make_tuple(text_of(at->file), at->line, at->column, text_of(at->key));
  const nb::object exception =
      nb::module_::import_("tideline.errors")
          .attr("_from_fields")(text_of(to_string(error.code)), text_of(error.message), text_of(to_string(error.reason)),
                                text_of(error.node), text_of(error.fix), place);
  PyErr_SetObject(exception.type().ptr(), exception.ptr());
  throw nb::python_error();
}

// Never destroyed: threads may log while the process exits.
LogQueue& log_queue() {
  static auto* const queue = new LogQueue;
  return *queue;
}

void flush_log() {
  // DEBUG is 10, INFO 20, and so on.
  for (const auto& [level, message] : log_queue().take())
    nb::module_::import_("logging")
        .attr("getLogger")("tideline")
        .attr("log")(10 * (static_cast<int>(level) + 1), "%s", text_of(message));
}

template <typename T>
T value_of(Result<T> result) {
  flush_log();
  if (!result) raise_error(result.error());
  return std::move(*result);
}

// Threads inherit the mask, so signals reach Python's own threads only.
class SignalsBlocked {
 public:
  SignalsBlocked() {
    sigset_t blocked;
    sigfillset(&blocked);
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL, SIGABRT}) sigdelset(&blocked, fault);
    pthread_sigmask(SIG_BLOCK, &blocked, &before_);
  }
  ~SignalsBlocked() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }
  SignalsBlocked(const SignalsBlocked&) = delete;
  SignalsBlocked& operator=(const SignalsBlocked&) = delete;

 private:
  sigset_t before_{};
};

class GilReleased {
 public:
  GilReleased() = default;
  ~GilReleased() {
    try {
      PyEval_RestoreThread(state_);
    } catch (...) {
      // At exit, Python before 3.14 ends daemon threads here by unwinding, which would abort the process. Later ones wait too.
      while (true) ::pause();
    }
  }
  GilReleased(const GilReleased&) = delete;
  GilReleased& operator=(const GilReleased&) = delete;

 private:
  PyThreadState* const state_ = PyEval_SaveThread();
};

template <typename Work>
auto without_gil(const Work& work) {
  const GilReleased released;
  const SignalsBlocked blocked;
  return work();
}

bool is_main_thread() {
  const nb::module_ threading = nb::module_::import_("threading");
  return threading.attr("current_thread")().is(threading.attr("main_thread")());
}

// Calls work(cancel) without the GIL. Python runs signal handlers on its main thread only, so that one waits for a helper
// thread; a handler that raises cancels the work.
template <typename Work>
auto interruptible(const Work& work) {
  const CancelToken cancel;
  const auto job = [&] { return work(cancel); };
  if (!is_main_thread()) return value_of(without_gil(job));
  decltype(std::async(job)) result;
  const auto is_ready = [&] {
    if (!result.valid()) result = std::async(std::launch::async, job);
    return result.wait_for(kSignalCheckInterval) == std::future_status::ready;
  };
  while (!without_gil(is_ready)) {
    if (PyErr_CheckSignals() == 0) continue;
    without_gil([&] {
      cancel.cancel();
      result.wait();
    });
    throw nb::python_error();
  }
  return value_of(result.get());
}

// A resource with threads and sockets. A forked child has none of the threads, so it may neither use nor destroy it.
template <typename T>
class ProcessBound {
 public:
  explicit ProcessBound(std::shared_ptr<T> value) : value_(new std::shared_ptr<T>(std::move(value))) {}
  ProcessBound(ProcessBound&& other) noexcept : process_(other.process_), value_(std::exchange(other.value_, nullptr)) {}
  ProcessBound& operator=(ProcessBound&&) = delete;
  ~ProcessBound() {
    if (::getpid() == process_) delete value_;
  }

  const std::shared_ptr<T>& get() const {
    if (::getpid() != process_)
      raise_error({ErrorCode::kUnsupported, "a session cannot be used after fork(): create it in the process that runs it"});
    return *value_;
  }

 private:
  pid_t process_ = ::getpid();
  std::shared_ptr<T>* value_;
};
using Session = ProcessBound<const Deployment>;
using Stream = ProcessBound<RequestStream>;

Result<std::vector<Tensor>> tensors_of(const std::vector<Input>& inputs) {
  std::vector<Tensor> tensors;
  for (const auto& [name, type, shape, bytes] : inputs) {
    TensorSpec spec{name, dtype_from(type), shape};
    const std::span<const std::byte> given = std::as_bytes(std::span(bytes.data(), bytes.size()));
    if (const Status valid = check_tensor_data({&spec, given}); !valid)
      return with_context(valid.error(), fmt::format("input '{}'", name));
    Buffer data = Buffer::copy_of(given);
    tensors.push_back({std::move(spec), std::move(data)});
  }
  return tensors;
}

// The arrays take over the tensors' memory.
nb::list outputs_of(Deployment::Answer answer) {
  nb::list outputs;
  for (Tensor& tensor : answer.outputs) {
    const std::size_t size = tensor.data.size();
    auto kept = std::make_unique<Buffer>(size == 0 ? Buffer(1) : std::move(tensor.data));
    std::byte* const data = kept->data();
    const nb::capsule owner(kept.release(), [](void* buffer) noexcept { delete static_cast<Buffer*>(buffer); });
    outputs.append(nb::make_tuple(text_of(tensor.spec.name), text_of(to_string(tensor.spec.dtype)), tensor.spec.shape,
                                  nb::ndarray<nb::numpy, std::uint8_t, nb::ndim<1>>(data, {size}, owner)));
  }
  return outputs;
}

nb::list specs_of(const std::vector<TensorSpec>& specs) {
  nb::list list;
  for (const TensorSpec& spec : specs) {
    const nb::object shape = has_rank(spec.shape) ? nb::cast(spec.shape) : nb::none();
    list.append(nb::make_tuple(text_of(spec.name), text_of(to_string(spec.dtype)), shape));
  }
  return list;
}

template <typename Part>
nb::list stages_of(const std::vector<Part>& parts) {
  nb::list stages;
  for (const auto& [node, first, last] : parts) stages.append(nb::make_tuple(text_of(node), first, last));
  return stages;
}

void bind_options(nb::module_& module) {
  using Options = DeploymentOptions;
  nb::class_<Options>(module, "Options")
      .def(nb::init<>())
      .def_rw("model", &Options::model)
      .def_rw("config", &Options::config)
      .def_rw("sample", &Options::sample)
      .def_rw("shapes", &Options::shapes)
      .def_rw("cluster", &Options::cluster)
      .def_rw("settings", &Options::settings)
      .def_rw("trust", &Options::trust)
      .def_rw("open_to", &Options::open_to)
      .def_rw("threads", &Options::threads);
}

Result<ModelDeclarations> read_declarations(const std::string& path) {
  TIDELINE_TRY(const Model model, read_model(path, {}));
  return declarations_of(model);
}

nb::tuple metadata_of(const ModelDeclarations& declared) {
  nb::dict custom;
  for (const auto& [key, value] : declared.metadata) custom[text_of(key)] = text_of(value);
  return nb::make_tuple(text_of(declared.producer), text_of(declared.graph_name), text_of(declared.domain),
                        text_of(declared.description), text_of(declared.graph_description), declared.version, custom);
}

// The session, its model's metadata and the names of dimensions. The file may be replaced or deleted afterwards.
nb::tuple open_session(DeploymentOptions options, double timeout_ms) {
  options.timeout = Millis(timeout_ms);
  options.dynamic_shapes = true;
  ModelDeclarations declared;
  Deployment opened = interruptible([&](const CancelToken& cancel) -> Result<Deployment> {
    TIDELINE_CHECK_OK(hub::resolve_in_place(options.model, {.cancel = cancel}));
    // First, so that two copies of the weights are never in memory at once. The deployment's errors are the more precise.
    Result<ModelDeclarations> read = read_declarations(options.model);
    TIDELINE_TRY(Deployment deployment, Deployment::open(options, {.cancel = cancel}));
    TIDELINE_TRY(declared, std::move(read));
    return deployment;
  });
  nb::dict dimensions;
  for (const auto& [name, names] : declared.dimensions) dimensions[text_of(name)] = texts_of(names);
  return nb::make_tuple(Session(std::make_shared<const Deployment>(std::move(opened))), metadata_of(declared), dimensions);
}

Deployment::Answer run_request(const Session& session, const std::vector<Input>& inputs, double timeout_ms) {
  const Deployment& deployment = *session.get();
  return interruptible([&](const CancelToken& cancel) -> Result<Deployment::Answer> {
    TIDELINE_TRY(const std::vector<Tensor> tensors, tensors_of(inputs));
    return deployment.run(tensors, Millis(timeout_ms), cancel);
  });
}

// The `answer` of its event, as JSON, with the event's `variant`.
nb::str predict(const Session& session, const std::vector<Input>& inputs, double timeout_ms) {
  const Deployment::Answer answer = run_request(session, inputs, timeout_ms);
  if (!answer.result)
    raise_error({ErrorCode::kInvalidArgument,
                 "the model's results are plain arrays: use run(), or a `config` with an output section or `values`"});
  nlohmann::ordered_json result = result_json(*answer.result);
  if (!answer.variant.empty()) result["variant"] = answer.variant;
  return text_of(result.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace));
}

nb::list switches_of(const Session& session) {
  nb::list switches;
  for (const Deployment::Switch& one : session.get()->switches())
    switches.append(nb::make_tuple(one.at.count(), text_of(one.from), text_of(one.to), text_of(one.why), one.downtime.count()));
  return switches;
}

std::optional<double> predicted_ms(const Session& session) {
  const std::optional<Millis> predicted = session.get()->predicted();
  return predicted ? std::optional(predicted->count()) : std::nullopt;
}

Stream open_stream(const Session& session, std::uint32_t in_flight) {
  const SignalsBlocked blocked;
  return Stream(std::make_shared<RequestStream>(session.get(), in_flight));
}

nb::object take_result(const Stream& stream, bool waits) {
  RequestStream& requests = *stream.get();
  while (true) {
    auto result = without_gil([&] { return requests.take(waits ? kSignalCheckInterval : Millis(0)); });
    if (result) return outputs_of(value_of(std::move(*result)));
    if (!waits) return nb::none();
    if (PyErr_CheckSignals() != 0) throw nb::python_error();
  }
}

void bind_session(nb::module_& module) {
  nb::class_<Stream>(module, "Stream")
      .def("put", [](const Stream& self, const std::vector<Input>& inputs) { self.get()->put(value_of(tensors_of(inputs))); })
      .def("take", &take_result)
      .def("close", [](const Stream& self) { without_gil([&requests = *self.get()] { requests.close(); }); });
  nb::class_<Session>(module, "Session")
      .def_static("open", &open_session)
      .def("required_inputs", [](const Session& self) { return specs_of(self.get()->required_inputs()); })
      .def("inputs", [](const Session& self) { return specs_of(self.get()->inputs()); })
      .def("outputs", [](const Session& self) { return specs_of(self.get()->outputs()); })
      .def("placement", [](const Session& self) { return stages_of(self.get()->placed()); })
      .def("route", [](const Session& self) { return text_of(self.get()->route()); })
      .def("model_hash", [](const Session& self) { return text_of(self.get()->model_hash()); })
      .def("notes", [](const Session& self) { return texts_of(self.get()->notes()); })
      .def("predicted_ms", &predicted_ms)
      .def("switches", &switches_of)
      .def("run", [](const Session& self, const std::vector<Input>& inputs,
                     double timeout_ms) { return outputs_of(run_request(self, inputs, timeout_ms)); })
      .def("predict", &predict)
      .def("reset_state", [](const Session& self) { self.get()->reset_state(); })
      .def("stream", &open_stream);
}

nb::tuple candidate_of(const PlannedWay& way) {
  const Values& values = way.values;
  return nb::make_tuple(
      text_of(way.name), text_of(way.where), stages_of(way.parts),
      nb::make_tuple(values.latency_ms, values.energy_j, values.period_ms, values.upload_bytes, values.accuracy),
      text_of(way.why_not));
}

nb::tuple make_plan(const std::string& model, const std::string& cluster, const std::string& table, const std::string& config,
                    const std::vector<std::string>& shapes, const std::string& sample, const std::vector<std::string>& profiles,
                    const std::vector<std::pair<std::string, std::string>>& settings) {
  const PlanReply reply = interruptible([&](const CancelToken& cancel) -> Result<PlanReply> {
    TaskSpec spec{.entry = kAtLibrary};
    for (const auto& [name, value] : settings) set_option(spec, name, value);
    if (const Status read = spec.bad_values.status(); !read) return respelled(read.error(), kAtLibrary);
    const PlanQuery query{
        table,  cluster, model,      config, profiles, spec.choice.question, spec.choice.planner, spec.choice.keep_on_source,
        sample, shapes,  spec.source};
    return ask_plan(query, {.cancel = cancel});
  });
  nb::list others;
  for (const PlannedWay& other : reply.others) others.append(candidate_of(other));
  return nb::make_tuple(candidate_of(reply.best), others, text_of(reply.verdict), texts_of(reply.changes), text_of(reply.json),
                        text_of(reply.note));
}

nb::list error_codes() {
  nb::list names;
  for (int code = 1; code <= static_cast<int>(kLastErrorCode); ++code)
    names.append(text_of(to_string(static_cast<ErrorCode>(code))));
  return names;
}

}  // namespace
}  // namespace tideline::python

// NOLINTNEXTLINE(performance-unnecessary-value-param): nanobind's signature
NB_MODULE(_native, module) {
  // A session in a global variable or a daemon thread may outlive the interpreter.
  nb::set_leak_warnings(false);
  tideline::python::bind_options(module);
  tideline::python::bind_session(module);
  tideline::set_log_handler(std::bind_front(&tideline::python::LogQueue::add, &tideline::python::log_queue()));
  module.def("flush_log", &tideline::python::flush_log);
  module.def("has_option", [](const std::string& name) {
    return tideline::find_option(name, tideline::kAtLibrary | tideline::kAtRun) != nullptr;
  });
  module.def("seconds", [](const std::string& name, const std::string& text) {
    const auto time = tideline::parse_seconds(text);
    if (!time) tideline::python::raise_error(with_context(time.error(), name));
    return time->count() / 1e3;
  });
  module.def("plan", &tideline::python::make_plan);
  module.attr("__version__") = tideline::version();
  module.attr("ERROR_CODES") = tideline::python::error_codes();
  module.attr("IN_FLIGHT_MAX") = tideline::limits::kStreamInFlightMax;
}
