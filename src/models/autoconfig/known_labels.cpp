#include "models/autoconfig/known_labels.h"

#include "core/base/text.h"
#include "models/autoconfig/imagenet_names.h"

namespace tideline {
namespace {

// COCO's numbers from 1 to 90 (Lin et al., "Microsoft COCO", 2014, appendix II): a star in front of those that its boxes never
// use.
constexpr std::string_view kCocoNames =
    "person;bicycle;car;motorcycle;airplane;bus;train;truck;boat;traffic light;fire hydrant;*street sign;stop sign;parking meter;"
    "bench;bird;cat;dog;horse;sheep;cow;elephant;bear;zebra;giraffe;*hat;backpack;umbrella;*shoe;*eye glasses;handbag;tie;"
    "suitcase;frisbee;skis;snowboard;sports ball;kite;baseball bat;baseball glove;skateboard;surfboard;tennis racket;bottle;"
    "*plate;wine glass;cup;fork;knife;spoon;bowl;banana;apple;sandwich;orange;broccoli;carrot;hot dog;pizza;donut;cake;chair;"
    "couch;potted plant;bed;*mirror;dining table;*window;*desk;toilet;*door;tv;laptop;mouse;remote;keyboard;cell phone;microwave;"
    "oven;toaster;sink;refrigerator;*blender;book;clock;vase;scissors;teddy bear;hair drier;toothbrush";
// Everingham et al., "The Pascal Visual Object Classes Challenge" (2010), table 1, in the order of the alphabet.
constexpr std::string_view kVocNames =
    "aeroplane;bicycle;bird;boat;bottle;bus;car;cat;chair;cow;diningtable;dog;horse;motorbike;person;pottedplant;sheep;sofa;"
    "train;"
    "tvmonitor";

std::vector<std::string> coco(bool with_unused) {
  std::vector<std::string> labels;
  for (std::string& name : split(kCocoNames, ';')) {
    const bool is_unused = name.front() == '*';
    if (is_unused && !with_unused) continue;
    labels.push_back(is_unused ? name.substr(1) : std::move(name));
  }
  return labels;
}

}  // namespace

std::vector<std::string> known_labels(std::string_view set, std::int64_t classes) {
  std::vector<std::string> labels;
  if (set == "coco") labels = coco(classes >= 90);
  if (set == "voc") labels = split(kVocNames, ';');
  if (set == "imagenet") labels = split(kImagenetNames, ';');
  if (!labels.empty() && std::ssize(labels) + 1 == classes) labels.insert(labels.begin(), "nothing");
  if (std::ssize(labels) != classes) labels.clear();
  return labels;
}

}  // namespace tideline
