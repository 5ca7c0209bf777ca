// tideline-train privacy: the measurement of `tideline privacy`.
#include <filesystem>
#include <memory>

#include <unistd.h>

#include "../tideline/cli/page_file.h"
#include "../tideline/cli/signals.h"
#include "../tideline/privacy/privacy_command.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "planning/choose/leakage_limit.h"
#include "train/leakage/report.h"
#include "train_commands.h"

namespace tideline::app {
namespace {

namespace leakage = train::leakage;

// Before the work, which may take minutes.
Status check_privacy_outputs(const PrivacyArguments& arguments, const std::string& out) {
  namespace fs = std::filesystem;
  const auto refuse = [](const std::string& file, std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} {}", printable(file, 400), why)};
  };
  std::error_code ignored;
  const auto whole = [&](const std::string& file) { return fs::weakly_canonical(fs::absolute(file, ignored), ignored); };
  if (!arguments.report.empty() && whole(arguments.report) == whole(out)) return refuse(out, "is named by --out and --report");
  const bool is_device = fs::is_other(out, ignored);
  if (fs::is_directory(out, ignored) || (!is_device && ::access(whole(out).parent_path().c_str(), W_OK) != 0))
    return refuse(out, "cannot be written; name a file in a writable folder with --out");
  return arguments.save_images.empty() ? Status() : make_folders(arguments.save_images);
}

Status save_images(const std::string& file, const leakage::Planes& image, leakage::RowsView rows) {
  const TensorSpec spec{"", DType::kFloat32, {static_cast<std::int64_t>(rows.count), image.channels, image.height, image.width}};
  TIDELINE_TRY(const std::string npy, write_npy({&spec, std::as_bytes(rows.all())}));
  return write_file_atomic(file, npy);
}

Result<leakage::Measurement> measure_privacy(const Context& context, const PrivacyArguments& arguments) {
  std::size_t saved = 0;
  const auto on_attack = [&](const leakage::CutResult& cut, const leakage::Planes& image, leakage::RowsView originals,
                             leakage::RowsView reconstructions) -> Status {
    if (!context.quiet)
      fmt::print(stderr, "{}cut {} after {}: {:.3f}\n", shows_progress(context) ? "\r\033[K" : "", cut.cut, printable(cut.after),
                 cut.attempt->quality.leakage);
    if (arguments.save_images.empty()) return {};
    // A large cut has only the first of the images.
    if (originals.count > saved) TIDELINE_CHECK_OK(save_images(arguments.save_images + "/originals.npy", image, originals));
    saved = std::max(saved, originals.count);
    return save_images(fmt::format("{}/cut-{}.npy", arguments.save_images, cut.cut), image, reconstructions);
  };
  return leakage::measure(arguments.request, StepBar(context).control(), on_attack);
}

Status run_privacy(const Context& context, const PrivacyArguments& arguments) {
  const std::string out = arguments.out.empty() ? leakage_file_beside(arguments.request.model.model) : arguments.out;
  TIDELINE_CHECK_OK(check_privacy_outputs(arguments, out));
  TIDELINE_TRY(const leakage::Measurement measurement, measure_privacy(context, arguments));
  const std::string json = leakage::measurement_json(measurement);
  TIDELINE_CHECK_OK(write_file_atomic(out, json));
  if (context.output == Output::kJson)
    fmt::print("{}", json);
  else
    print_table(context, leakage::measurement_table(measurement));
  if (is_prose(context)) fmt::print("\n{}\n{}\n", leakage::method_text(measurement), leakage::kNoGuarantee);
  if (!context.quiet) {
    if (is_csv(context)) fmt::print(stderr, "note: {}\n", leakage::kNoGuarantee);
    for (const std::string& note : measurement.notes) fmt::print(stderr, "note: {}\n", note);
    fmt::print(stderr, "wrote {}\n", printable(out, 400));
  }
  if (arguments.report.empty()) return {};
  TIDELINE_TRY(report::Page page, leakage::measurement_page(measurement));
  return write_page(context, arguments.report, std::move(page));
}

}  // namespace

void add_privacy_training_command(CLI::App& app, Context& context) {
  CLI::App& command = *app.add_subcommand("privacy", "Measure what cuts reveal; started by `tideline privacy`");
  const auto arguments = std::make_shared<PrivacyArguments>();
  add_privacy_options(command, *arguments, context);
  on_run(command, context, [&context, arguments] {
    watch_signals(context.interrupted);
    return run_privacy(context, *arguments);
  });
}

}  // namespace tideline::app
