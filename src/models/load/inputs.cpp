#include "models/load/inputs.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <numeric>

#include <fmt/ranges.h>

#include "core/base/address_parts.h"
#include "core/base/characters.h"
#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/image.h"
#include "core/platform/files.h"
#include "core/platform/user_folder.h"
#include "core/tensor/convert.h"
#include "core/tensor/npy.h"
#include "models/input/picture_files.h"
#include "models/input/typical_image.h"
#include "models/load/image_folder.h"
#include "models/signal/wav.h"

namespace tideline {
namespace {

Error refused(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

bool exists(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::is_regular_file(path, ignored);
}

// A name whose parts are names of files: nothing empty, nothing that leads out of the folder.
bool is_path_of_names(const std::string& name) {
  const std::vector<std::string> parts = split(name, '/');
  return name.find('\0') == std::string::npos &&
         std::none_of(parts.begin(), parts.end(), [](const std::string& part) { return part.empty() || part.front() == '.'; });
}

bool fits(const TensorSpec& expected, const TensorSpec& found) {
  if (expected.dtype != found.dtype) return false;
  // Graphs write an input's rank that is not known as one unknown dimension.
  if (!has_rank(expected.shape) || expected.shape == std::vector<std::int64_t>{kUnknownDim}) return true;
  return std::equal(expected.shape.begin(), expected.shape.end(), found.shape.begin(), found.shape.end(),
                    [](std::int64_t wanted, std::int64_t got) { return wanted == kUnknownDim || wanted == got; });
}

// The same numbers in the same order: the shapes differ in dimensions of 1 alone.
bool differs_in_ones(const std::vector<std::int64_t>& a, const std::vector<std::int64_t>& b) {
  const auto without_ones = [](std::vector<std::int64_t> shape) {
    std::erase(shape, 1);
    return shape;
  };
  const auto is_open = [](std::int64_t dim) { return dim < 0; };
  return std::none_of(a.begin(), a.end(), is_open) && without_ones(a) == without_ones(b);
}

// One array of a batch of one is often saved without the batch, and dimensions of 1 come and go.
void adapt(std::vector<std::int64_t>& shape, const std::vector<std::int64_t>& wanted) {
  const bool lacks_batch =
      has_rank(wanted) && wanted.size() > 1 && wanted.size() == shape.size() + 1 && (wanted[0] == 1 || wanted[0] == kUnknownDim);
  if (lacks_batch) shape.insert(shape.begin(), 1);
  if (differs_in_ones(wanted, shape)) shape = wanted;
}

// What makes an array fit.
std::string remedy(const TensorSpec& expected, const TensorSpec& found) {
  if (expected.dtype == found.dtype) return "give the model's --shape or convert the file";
  return fmt::format("save the numbers in the type that the model was trained with: numpy.save(FILE, x.astype('{}'))",
                     to_string(expected.dtype));
}

bool is_wav_file(const std::string& path) {
  const std::string begin = first_bytes(path, 12);
  return is_wav(std::as_bytes(std::span(begin)));
}

Result<StreamFiles> request_files(const std::string& folder, const Graph& graph, bool pictures, const SignalSection* signal);

class Gathering {
 public:
  Gathering(const ModelArguments& arguments, const Model& model, const InputSection* section, const SignalSection* signal,
            const std::vector<std::string>& fixed)
      : arguments_(arguments), graph_(model.graph()), section_(section), signal_(signal), fixed_(fixed) {
    for (const TensorId id : graph_.inputs) inputs_.push_back(graph_.tensor(id).spec);
    for (const TensorId id : graph_.default_inputs) {
      defaults_.push_back(graph_.tensor(id).spec);
      // A default may give way to a value of another size where the file allows it; Model::set_default checks.
      defaults_.back().shape = {kUnknownRank};
    }
  }

  Result<GivenInputs> gather() {
    for (const std::string& text : arguments_.values) TIDELINE_CHECK_OK(take_named(text));
    if (arguments_.input.empty()) return std::move(given_);
    if (is_folder(arguments_.input)) {
      TIDELINE_CHECK_OK(take_folder(arguments_.input));
    } else {
      TIDELINE_CHECK_OK(take_file(arguments_.input));
    }
    return std::move(given_);
  }

 private:
  static constexpr std::size_t kHeaderBytes = 4096;  // of a .npy file

  const TensorSpec* find(std::string_view name) const {
    for (const std::vector<TensorSpec>* list : {&inputs_, &defaults_})
      for (const TensorSpec& spec : *list)
        if (spec.name == name) return &spec;
    return nullptr;
  }
  bool is_given(const std::string& name) const { return given_.values.contains(name); }
  bool takes_picture(const std::string& name) const {
    return (section_ != nullptr && name == section_->tensor) || (signal_ != nullptr && name == signal_->tensor);
  }
  bool is_fixed(const std::string& name) const { return std::ranges::count(fixed_, name) > 0; }

  Status take(const TensorSpec& spec, const std::string& path, bool named) {
    TIDELINE_TRY(Tensor value, read_value(path, spec));
    given_.values.insert_or_assign(spec.name, std::move(value));
    if (named) given_.named.push_back(spec.name);
    return {};
  }

  // Names may hold '=', and so may files: the first '=' behind the name of an input separates.
  Status take_named(const std::string& text) {
    for (std::size_t at = text.find('='); at != std::string::npos; at = text.find('=', at + 1)) {
      const std::string name = text.substr(0, at);
      const std::string path = text.substr(at + 1);
      const TensorSpec* spec = find(name);
      if (spec == nullptr) continue;
      if (is_given(name) || (takes_picture(name) && !given_.picture.empty()))
        return refused(fmt::format("--input gives {} twice", printable(name)));
      if (takes_picture(name) && (signal_ != nullptr || !is_array_file(path))) {
        given_.picture = path;
        return {};
      }
      return take(*spec, path, true);
    }
    std::vector<std::string_view> names;
    for (const TensorSpec& spec : inputs_) names.emplace_back(spec.name);
    for (const TensorSpec& spec : defaults_) names.emplace_back(spec.name);
    return refused(fmt::format("--input {}: there is no such file, and no input of that name; the inputs are: {}",
                               shown_value(text), printable(fmt::format("{}", fmt::join(names, ", ")), 400)));
  }

  // NAME.npy for any input; for the only one that is left, one of the other files stands for all.
  Status take_folder(const std::string& folder) {
    const bool has_pictures = section_ != nullptr && !is_given(section_->tensor) && given_.picture.empty();
    std::vector<const TensorSpec*> missing;
    for (const std::vector<TensorSpec>* list : {&inputs_, &defaults_})
      for (const TensorSpec& spec : *list) {
        if (is_given(spec.name) || takes_picture(spec.name)) continue;
        const std::string path = find_input_file(folder, spec.name);
        if (!path.empty()) {
          TIDELINE_CHECK_OK(take(spec, path, true));
        } else if (list == &inputs_ && !is_fixed(spec.name)) {
          missing.push_back(&spec);
        }
      }
    TIDELINE_TRY(const StreamFiles found, request_files(folder, graph_, has_pictures, signal_));
    const std::vector<std::string>& files = found.files;
    if (has_pictures || (signal_ != nullptr && given_.picture.empty())) {
      const std::string_view wanted = has_pictures ? "images" : signal_->is_sound() ? "WAV files" : ".npy files";
      if (files.empty())
        return Error{ErrorCode::kNotFound, fmt::format("the folder {} has no {}{}{}", printable(folder, 400), wanted,
                                                       found.note.empty() ? "" : ": ", found.note)};
      given_.pictures = files;
      // Where the model's size follows the sample, another sample would change the results.
      if (has_pictures && !section_->follow) start_at_typical_image(given_.pictures);
      given_.picture = given_.pictures.front();
      return {};
    }
    if (missing.empty()) return {};
    if (missing.size() > 1 || files.empty()) {
      std::vector<std::string> names;
      for (const TensorSpec* spec : missing) names.push_back(spec->name);
      TIDELINE_TRY(const std::vector<std::string> folders, request_folders(folder, names));
      if (!folders.empty()) return take_requests(folders, missing);
    }
    if (missing.size() > 1 || (files.empty() && inputs_.size() > 1))
      return Error{
          ErrorCode::kNotFound,
          fmt::format("the folder {} has no {} for the model's input {}; give it there or as --input NAME=FILE",
                      printable(folder), printable(input_file_name(missing.front()->name)), printable(missing.front()->name))};
    if (files.empty())
      return Error{
          ErrorCode::kNotFound,
          fmt::format("the folder {} has no images or .npy files for this model; name a video itself", printable(folder))};
    return take_requests(files, missing);
  }

  static void start_at_typical_image(std::vector<std::string>& files) {
    std::vector<Bytes> sizes(files.size());
    std::error_code ignored;
    std::ranges::transform(files, sizes.begin(),
                           [&](const std::string& file) { return std::filesystem::file_size(file, ignored); });
    std::ranges::rotate(files, files.begin() + static_cast<std::ptrdiff_t>(typical_image(sizes)));
  }

  // Nearest to the mean size first, so that a plan does not depend on the names of the files.
  static std::vector<std::string> typical_first(const std::vector<std::string>& requests,
                                                const std::vector<const TensorSpec*>& inputs) {
    std::vector<std::pair<double, std::string>> sized;
    double mean = 0;
    for (const std::string& request : requests) {
      double elements = 0;
      for (const TensorSpec* spec : inputs) {
        if (std::ranges::count(spec->shape, kUnknownDim) == 0) continue;
        if (const auto found = npy_spec(first_bytes(file_of(request, *spec), kHeaderBytes)); found && *found)
          elements += std::accumulate((*found)->shape.begin(), (*found)->shape.end(), 1.0, std::multiplies<>());
      }
      mean += elements;
      sized.emplace_back(elements, request);
    }
    mean /= static_cast<double>(requests.size());
    std::ranges::stable_sort(sized, {}, [&](const auto& one) { return std::pair(std::abs(one.first - mean), -one.first); });
    std::vector<std::string> sorted;
    sorted.reserve(sized.size());
    for (auto& [elements, request] : sized) sorted.push_back(std::move(request));
    return sorted;
  }

  // `all`: each a file for the only one of `inputs`, or a folder with one for each. A typical one stands for all; one that is
  // damaged is no reason to refuse the others.
  Status take_requests(const std::vector<std::string>& all, const std::vector<const TensorSpec*>& inputs) {
    const std::vector<std::string> requests = typical_first(all, inputs);
    Status first;
    for (std::size_t i = 0; i < requests.size(); ++i) {
      Status taken;
      for (const TensorSpec* spec : inputs)
        if (taken) taken = take(*spec, file_of(requests[i], *spec), false);
      if (taken) {
        for (const TensorSpec* spec : inputs) leave_open(requests, *spec);
        return {};
      }
      if (i == 0) first = std::move(taken);
    }
    for (const TensorSpec* spec : inputs) given_.values.erase(spec->name);
    return first;
  }

  static std::string file_of(const std::string& request, const TensorSpec& spec) {
    if (!is_folder(request)) return request;
    const std::string file = find_input_file(request, spec.name);
    return file.empty() ? request + "/" + input_file_name(spec.name) : file;
  }

  // What the file leaves open and requests have in several sizes stays open.
  void leave_open(const std::vector<std::string>& requests, const TensorSpec& spec) {
    if (!has_rank(spec.shape) || std::find(spec.shape.begin(), spec.shape.end(), kUnknownDim) == spec.shape.end()) return;
    std::vector<std::int64_t> shape = given_.values.at(spec.name).spec.shape;
    bool differs = false;
    for (const std::string& request : requests) {
      auto found = npy_spec(first_bytes(file_of(request, spec), kHeaderBytes));
      if (!found || !*found) continue;
      std::vector<std::int64_t>& other = (*found)->shape;
      adapt(other, spec.shape);
      if (!fits(spec, {.name = "", .dtype = spec.dtype, .shape = other}) || other.size() != shape.size()) continue;
      for (std::size_t d = 0; d < shape.size(); ++d)
        if (shape[d] != kUnknownDim && shape[d] != other[d]) {
          shape[d] = kUnknownDim;
          differs = true;
        }
    }
    if (differs) given_.open.insert_or_assign(spec.name, std::move(shape));
  }

  Status take_file(const std::string& path) {
    if (signal_ != nullptr) {
      if (!given_.picture.empty()) return refused(fmt::format("--input gives {} twice", printable(signal_->tensor)));
      given_.picture = path;
      return {};
    }
    if (!is_array_file(path)) {
      if (section_ == nullptr && !std::filesystem::exists(path)) return refused("there is no " + shown_value(path, 400));
      if (section_ == nullptr) return no_array(path);
      given_.picture = path;
      return {};
    }
    std::vector<const TensorSpec*> open;
    for (const TensorSpec& spec : inputs_)
      if (!is_given(spec.name) && !is_fixed(spec.name)) open.push_back(&spec);
    // An input that is given as .npy replaces the whole section.
    const auto picture =
        std::find_if(open.begin(), open.end(), [&](const TensorSpec* spec) { return takes_picture(spec->name); });
    if (picture != open.end()) return take(**picture, path, false);
    if (open.size() == 1) return take(*open.front(), path, false);
    if (open.empty()) return refused(fmt::format("--input {}: every input is given already", printable(path, 400)));
    return refused(
        fmt::format("the model has {} inputs: give a folder with one NAME.npy for each, or --input NAME=FILE", inputs_.size()));
  }

  const ModelArguments& arguments_;
  const Graph& graph_;
  const InputSection* section_;
  const SignalSection* signal_;
  const std::vector<std::string>& fixed_;
  std::vector<TensorSpec> inputs_;
  std::vector<TensorSpec> defaults_;
  GivenInputs given_;
};

Result<StreamFiles> request_files(const std::string& folder, const Graph& graph, bool pictures, const SignalSection* signal) {
  const bool is_sound = signal != nullptr && signal->is_sound();
  TIDELINE_TRY(const std::vector<UserEntry> entries, input_tree(folder));
  const auto is_own = [&](const std::string& file) {
    const auto owns = [&](TensorId id) {
      const std::string& name = graph.tensor(id).spec.name;
      if (signal != nullptr && name == signal->tensor) return false;
      return file == name + ".npy" || file == input_file_name(name);
    };
    return std::any_of(graph.inputs.begin(), graph.inputs.end(), owns) ||
           std::any_of(graph.default_inputs.begin(), graph.default_inputs.end(), owns);
  };
  std::vector<std::string> names;
  // A folder that has an input's file is one request, so its other files are none.
  std::string request;
  for (const UserEntry& entry : entries) {
    if (!request.empty() && entry.name.starts_with(request)) continue;
    const auto has_file = [&](TensorId id) {
      return !find_input_file(folder + "/" + entry.name, graph.tensor(id).spec.name).empty();
    };
    if (entry.is_folder && !pictures && signal == nullptr && std::ranges::any_of(graph.inputs, has_file))
      request = entry.name + "/";
    if (!entry.is_folder && !is_own(entry.name)) names.push_back(entry.name);
  }
  StreamFiles found;
  if (pictures) {
    PictureFiles picked = pick_pictures(folder, names);
    found.files = std::move(picked.pictures);
    found.note = left_out_note(names.size(), picked.left_out);
    for (const LeftOut& file : picked.left_out)
      if (const std::string path = folder + "/" + file.name; file.is_picture)
        found.unread.push_back({path, fmt::format("{}: {}", printable(path, 400), file.why)});
  } else {
    std::copy_if(names.begin(), names.end(), std::back_inserter(found.files), [&](const std::string& name) {
      const std::string path = fmt::format("{}/{}", folder, name);
      return is_array_file(path) || (is_sound && (lower_case(name).ends_with(".wav") || is_wav_file(path)));
    });
    if (const std::size_t others = names.size() - found.files.size(); others > 0)
      found.note = fmt::format("{} of {} files in {} {} left out: only {} files are taken", others, names.size(),
                               printable(folder, 400), others == 1 ? "was" : "were", is_sound ? "WAV and .npy" : ".npy");
  }
  for (std::string& file : found.files) file = folder + "/" + file;
  return found;
}

}  // namespace

Result<StreamFiles> stream_files(const std::string& folder, const Graph& graph, bool pictures) {
  return request_files(folder, graph, pictures, nullptr);
}

Result<StreamFiles> stream_files(const std::string& folder, const LoadedModel& loaded) {
  const Chain& chain = loaded.chain;
  return request_files(folder, loaded.model.graph(), chain.input.has_value(), chain.signal ? &*chain.signal : nullptr);
}

Result<std::vector<std::string>> request_folders(const std::string& folder, const std::vector<std::string>& inputs) {
  TIDELINE_TRY(const std::vector<UserEntry> entries, input_tree(folder));
  std::vector<std::string> found;
  for (const UserEntry& entry : entries) {
    const std::string path = folder + "/" + entry.name;
    if (entry.is_folder && std::any_of(inputs.begin(), inputs.end(),
                                       [&](const std::string& input) { return !find_input_file(path, input).empty(); }))
      found.push_back(path);
  }
  return found;
}

bool is_folder(const std::string& path) {
  std::error_code ignored;
  return std::filesystem::is_directory(path, ignored);
}

bool is_array_file(const std::string& path) {
  constexpr std::string_view kMagic = "\x93NUMPY";
  return lower_case(path).ends_with(".npy") || first_bytes(path, kMagic.size()) == kMagic;
}

Error no_array(const std::string& path) {
  if (is_wav_file(path))
    return refused(
        fmt::format("{} is sound, which needs an input section: give one with --config model.yaml (`tideline init MODEL "
                    "--input FILE.wav` writes it)",
                    printable(path, 400)));
  // A zip archive tells by the names in it what it is.
  constexpr std::size_t kLooked = 4096;
  const std::string begin = first_bytes(path, kLooked);
  const std::string_view what = known_content(begin);
  const bool is_other = !what.empty() && image_format(std::as_bytes(std::span(begin))) == ImageFormat::kUnknown;
  return refused(fmt::format("{} is not a .npy file{}", printable(path, 400),
                             is_other ? fmt::format(" but {}", what)
                                      : "; an image needs an input section: give one with --config model.yaml (`tideline init` "
                                        "writes it). A table of readings with this ending is given as '{file: NAME}'"));
}

std::string input_file_name(std::string_view input) {
  std::string name;
  for (const char c : input) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '/' || c == '%' || byte < 0x20 || byte == 0x7f || (c == '.' && name.empty()))
      name += fmt::format("%{:02X}", byte);
    else
      name += c;
  }
  return name + ".npy";
}

std::string find_input_file(const std::string& folder, const std::string& input) {
  // Names come from the model, and a model may be hostile: no path of its making leaves the folder.
  std::string path = folder + "/" + input_file_name(input);
  if (exists(path)) return path;
  path = folder + "/" + input + ".npy";
  return is_path_of_names(input) && exists(path) ? path : "";
}

Result<Tensor> read_value(const std::string& path, const TensorSpec& expected) {
  TIDELINE_TRY(const std::string bytes, read_file(path, limits::kModelFileBytesMax));
  return parse_value(bytes, expected, path);
}

Result<Tensor> parse_value(std::string_view bytes, const TensorSpec& expected, const std::string& path) {
  auto tensor = parse_npy(bytes, expected.name);
  if (!tensor) return with_context(std::move(tensor).error(), printable(path, 400));
  // NumPy has no bfloat16: its 16 bits come as a whole number.
  if (expected.dtype == DType::kBfloat16 && tensor->spec.dtype == DType::kUint16) tensor->spec.dtype = DType::kBfloat16;
  adapt(tensor->spec.shape, expected.shape);
  if (tensor->spec.dtype != expected.dtype && converts(tensor->spec.dtype, expected.dtype)) {
    auto converted = convert_tensor(std::move(*tensor), expected.dtype);
    if (!converted) return with_context(std::move(converted).error(), printable(path, 400));
    tensor = std::move(converted);
  }
  if (!fits(expected, tensor->spec))
    return refused(fmt::format("{} holds {}, the model's input {} is {}; {}", printable(path, 400), describe(tensor->spec),
                               printable(expected.name), describe(expected), remedy(expected, tensor->spec)));
  return tensor;
}

Result<GivenInputs> gather_inputs(const ModelArguments& arguments, const Model& model, const InputSection* section,
                                  const SignalSection* signal, const std::vector<std::string>& fixed) {
  return Gathering(arguments, model, section, signal, fixed).gather();
}

}  // namespace tideline
