#include "runtime/events/task_program.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <task.pb.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "runtime/pipeline/stream.h"

namespace tideline {
namespace {

constexpr std::uint32_t kTaskProgramVersion = 1;
// Nearly all of a program is the model's labels.
constexpr std::size_t kTaskProgramBytesMax = 4 << 20;
constexpr std::size_t kSourceProblemBytesMax = 300;

Error damaged_program(std::string_view why) {
  return {ErrorCode::kInvalidArgument, fmt::format("[streams] the task's program {}", why)};
}

Status check_program(const TaskProgram& program) {
  TIDELINE_CHECK_OK(drop_rule_from(program.drop));
  if (program.state.size() > limits::kFrameTensorsMax) return damaged_program("has too much state");
  if (program.silence && !(program.signal && program.signal->is_sound() && std::isfinite(program.silence->threshold_dbfs)))
    return damaged_program("has an invalid silence gate");
  if ((program.then || program.takes_crops()) && (!program.signature.input || program.signal))
    return damaged_program("has crops without images");
  if (program.takes_crops() && !program.state.empty()) return damaged_program("has crops with state");
  if (!program.then) return {};
  const bool is_valid = program.then->pad >= 0 && program.then->pad <= kCropPadMax && program.then->score >= 0 &&
                        program.then_deadline.count() > 0 && program.then_deadline <= limits::kRequestDeadlineMax;
  return is_valid ? Status() : damaged_program("has an invalid rule for crops");
}

void write_filter(const HostedFilter& filter, proto::TaskProgram::Filter& message) {
  const FilterRule& rule = filter.rule;
  message.set_position(filter.position);
  message.set_plan(reinterpret_cast<const char*>(filter.plan.data()), filter.plan.size());
  if (rule.no) message.set_no(*rule.no);
  if (rule.yes) message.set_yes(*rule.yes);
  message.set_looked_for(rule.looked_for);
  message.set_check(rule.check);
  message.set_is_probability(rule.filter.is_probability);
  message.set_is_single(rule.filter.is_single);
  message.set_main_is_probability(rule.main.is_probability);
  message.set_main_is_single(rule.main.is_single);
  message.set_type(std::string(to_string(rule.replaced.dtype)));
  message.mutable_shape()->Add(rule.replaced.shape.begin(), rule.replaced.shape.end());
  if (!rule.steps.empty()) message.set_steps(write_output_steps(rule.steps));
}

Result<HostedFilter> read_filter(const proto::TaskProgram::Filter& message) {
  if (!(message.check() >= 0 && message.check() <= 1) || static_cast<std::size_t>(message.shape_size()) > limits::kTensorRankMax)
    return damaged_program("has an invalid filter model");
  FilterRule rule{.looked_for = message.looked_for(),
                  .check = message.check(),
                  .filter = {message.is_probability(), message.is_single()},
                  .main = {message.main_is_probability(), message.main_is_single()},
                  .replaced = {"", dtype_from(message.type()), {message.shape().begin(), message.shape().end()}}};
  if (message.has_no()) rule.no = message.no();
  if (message.has_yes()) rule.yes = message.yes();
  if (std::isnan(message.no()) || std::isnan(message.yes())) return damaged_program("has an invalid threshold");
  if (!message.steps().empty()) {
    TIDELINE_TRY(rule.steps, parse_output_steps(message.steps()));
  }
  const auto plan = std::as_bytes(std::span(message.plan()));
  return HostedFilter{std::move(rule), message.position(), {plan.begin(), plan.end()}};
}

}  // namespace

std::vector<std::string> TaskProgram::needs() const {
  std::vector<std::string> features;
  if (signal) features.emplace_back(signal->is_sound() ? "sound" : "readings");
  if (!state.empty()) features.emplace_back("state");
  if (silence) features.emplace_back("silence gate");
  if (!crops_key.empty()) features.emplace_back("second model");
  if (!filters.empty()) features.emplace_back(kFilterFeature);
  return features;
}

std::string write_task_program(const TaskProgram& program) {
  proto::TaskProgram message;
  for (const std::string& feature : program.needs()) message.add_needs(feature);
  if (message.needs().empty()) return {};
  message.set_version(kTaskProgramVersion);
  if (program.signal) message.set_signal(write_signal_section(*program.signal));
  message.set_drop(program.drop);
  message.mutable_state()->Add(program.state.begin(), program.state.end());
  if (program.silence) {
    message.mutable_silence()->set_threshold_dbfs(program.silence->threshold_dbfs);
    message.mutable_silence()->set_hold_ms(program.silence->hold_ms);
  }
  for (const HostedFilter& filter : program.filters) write_filter(filter, *message.add_filters());
  message.set_fleet(program.fleet);
  message.set_takes_pixels(program.takes_pixels);
  message.set_crops_key(program.crops_key);
  if (!program.crops_key.empty()) message.set_signature(write_signature(program.signature));
  if (program.then) {
    auto& then = *message.mutable_then();
    then.mutable_classes()->Add(program.then->classes.begin(), program.then->classes.end());
    then.set_score(program.then->score);
    then.set_pad(program.then->pad);
    then.set_max_boxes(program.then->max_boxes);
    then.set_deadline_ms(program.then_deadline.count());
  }
  return message.SerializeAsString();
}

Result<TaskProgram> parse_task_program(std::string_view bytes) {
  if (bytes.empty()) return TaskProgram();
  if (bytes.size() > kTaskProgramBytesMax) return damaged_program("exceeds " + format_bytes(kTaskProgramBytesMax));
  proto::TaskProgram message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return damaged_program("is damaged");
  const auto too_old = [](std::string_view what) {
    return Error{ErrorCode::kUnsupported,
                 fmt::format("[streams] the node is too old for the task's {}: update it", printable(what))};
  };
  if (message.version() != kTaskProgramVersion) return too_old(fmt::format("version {}", message.version()));
  TaskProgram program{.drop = message.drop(),
                      .state = {message.state().begin(), message.state().end()},
                      .crops_key = message.crops_key(),
                      .takes_pixels = message.takes_pixels(),
                      .fleet = message.fleet()};
  if (!message.signal().empty()) {
    TIDELINE_TRY(program.signal, parse_signal_section_json(message.signal()));
  }
  if (message.has_silence()) program.silence = SilenceGate{message.silence().threshold_dbfs(), message.silence().hold_ms()};
  if (!program.crops_key.empty()) {
    TIDELINE_TRY(program.signature, parse_signature(message.signature()));
  }
  if (const auto& then = message.then(); message.has_then()) {
    program.then = CropRule{{then.classes().begin(), then.classes().end()}, then.score(), then.pad(), then.max_boxes()};
    program.then_deadline = Millis(then.deadline_ms());
  }
  for (const auto& filter : message.filters()) {
    if (program.signal || HostedFilter::kFirstNumber + program.filters.size() >= limits::kExitsMax ||
        (!program.filters.empty() && filter.position() <= program.filters.back().position))
      return damaged_program("has an invalid list of filter models");
    TIDELINE_TRY(program.filters.emplace_back(), read_filter(filter));
  }
  const std::vector<std::string> understood = program.needs();
  for (const std::string& feature : message.needs())
    if (std::ranges::count(understood, feature) == 0) return too_old(feature);
  TIDELINE_CHECK_OK(check_program(program));
  return program;
}

std::vector<std::byte> write_source_counts(const FrameCounts& counts) {
  proto::SourceCounts message;
  message.set_dropped(counts.dropped);
  if (counts.account)
    for (const auto& [name, count] : counts.account->entries()) message.add_account(count);
  message.set_spool_error(printable(counts.spool_error, kSourceProblemBytesMax));
  if (const auto& from = counts.readings) {
    auto& to = *message.mutable_readings();
    to.set_read(from->read);
    to.set_waiting(from->waiting);
    to.mutable_outcomes()->Add(from->outcomes.begin(), from->outcomes.end());
    to.set_repeated(from->repeated);
    to.set_gaps(from->gaps);
    to.set_sensors(from->sensors);
    to.set_last_problem(printable(from->last_problem, kSourceProblemBytesMax));
    to.set_warning(printable(from->warning, kSourceProblemBytesMax));
  }
  const std::string text = message.SerializeAsString();
  const auto bytes = std::as_bytes(std::span(text));
  return {bytes.begin(), bytes.end()};
}

void read_source_counts(std::span<const std::byte> bytes, FrameCounts& counts) {
  proto::SourceCounts message;
  if (bytes.empty() || !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return;
  counts.dropped = message.dropped();
  if (const auto& all = message.account(); all.size() >= std::ssize(SourceAccount().entries()))
    counts.account = {all[0], all[1], all[2], all[3], all[4]};
  counts.spool_error = printable(message.spool_error(), kSourceProblemBytesMax);
  if (!message.has_readings()) return;
  const auto& from = message.readings();
  series::ReadingCounts to{.read = from.read(),
                           .waiting = from.waiting(),
                           .repeated = from.repeated(),
                           .gaps = from.gaps(),
                           .sensors = from.sensors(),
                           .last_problem = printable(from.last_problem(), kSourceProblemBytesMax),
                           .warning = printable(from.warning(), kSourceProblemBytesMax)};
  std::copy_n(from.outcomes().begin(), std::min(to.outcomes.size(), static_cast<std::size_t>(from.outcomes_size())),
              to.outcomes.begin());
  counts.readings = to;
}

}  // namespace tideline
